/* Holds an ephemeral znode while it reads. The arguments are: ADDRESS TIMEOUT_MS LOCK PATH COUNT. */
#include <stdlib.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

static void on_data(int code, const char *value, int length, const struct Stat *stat, const void *context) {}

int main(int count, char **arguments) {
    zhandle_t *zk = zookeeper_init(arguments[1], NULL, atoi(arguments[2]), NULL, NULL, 0);
    if (zoo_create(zk, arguments[3], "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL, NULL, 0) != ZOK) return 1;
    for (int i = atoi(arguments[5]); i > 0; i--) zoo_aget(zk, arguments[4], 0, on_data, NULL);
    return pause();
}
