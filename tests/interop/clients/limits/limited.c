/* Runs into a rate limit on the first server and into hard limits on the second. */
#include <semaphore.h>
#include <stdio.h>
#include <zookeeper/zookeeper.h>

enum { SESSION_MS = 6000, WRITES = 450 };

static sem_t progress;
static _Atomic int session_events;
static _Atomic int write_error;

static void on_event(zhandle_t *zk, int type, int state, const char *path, void *context) {
    if (type == ZOO_SESSION_EVENT && session_events++ == 0) sem_post(&progress);
}

static void on_write(int code, const struct Stat *stat, const void *context) {
    if (code != ZOK) write_error = code;
    sem_post(&progress);
}

static int create(zhandle_t *zk, const char *path, int flags) {
    return zoo_create(zk, path, "", 0, &ZOO_OPEN_ACL_UNSAFE, flags, NULL, 0);
}

/* The writes take longer than a session timeout, during which this library sends no ping. */
static void exceed_rate(zhandle_t *zk) {
    static const char data[20000];
    for (int i = 0; i < WRITES; i++) zoo_aset(zk, "/lock", data, sizeof data, -1, on_write, NULL);
    for (int i = 0; i < WRITES; i++) sem_wait(&progress);
    printf("result: writes [%d]\n", write_error);
}

static void exceed_hard_limits(zhandle_t *zk) {
    zoo_op_t op;
    zoo_op_result_t result;
    create(zk, "/full", 0);
    printf("result: create %d\n", create(zk, "/full/a", 0));
    zoo_create_op_init(&op, "/full/a", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, NULL, 0);
    printf("result: multi %d\n", zoo_multi(zk, 1, &op, &result));
    zoo_exists(zk, "/a", 1, NULL);
    printf("result: watch %d\n", zoo_exists(zk, "/b", 1, NULL));
}

static void run(const char *address, void (*scenario)(zhandle_t *)) {
    session_events = 0;
    zhandle_t *zk = zookeeper_init(address, on_event, SESSION_MS, NULL, NULL, 0);
    sem_wait(&progress);
    create(zk, "/lock", ZOO_EPHEMERAL);
    scenario(zk);
    const char *lock = zoo_exists(zk, "/lock", 0, NULL) == ZOK ? "held" : "lost";
    printf("result: lock %s, state changes [%s]\n", lock, session_events == 1 ? "" : "disconnected");
    zookeeper_close(zk);
}

int main(int count, char **arguments) {
    sem_init(&progress, 0, 0);
    run(arguments[1], exceed_rate);
    run(arguments[2], exceed_hard_limits);
    return 0;
}
