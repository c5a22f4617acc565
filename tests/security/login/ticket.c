/* Replaces the tickets of the default cache by ones with authorization data of this many bytes: as large as Active
 * Directory makes the tickets of users in many groups. The KDC copies the data from the ticket-granting ticket into
 * whatever is asked for with it.
 *
 * usage: ticket <service principal> <bytes>
 * Prints how long the service's ticket is.
 */
#include <krb5.h>
#include <stdio.h>
#include <stdlib.h>

static krb5_context context;

static void done(const char *what, krb5_error_code code) {
    if (code) {
        fprintf(stderr, "%s: %s\n", what, krb5_get_error_message(context, code));
        exit(1);
    }
}

int main(int argc, char **argv) {
    krb5_ccache cache;
    krb5_creds wanted = {0}, *granting, *got;
    krb5_authdata data = {0}, *list[] = {&data, NULL};
    if (argc != 3) {
        fputs("usage: ticket <service principal> <bytes>\n", stderr);
        return 2;
    }
    done("init", krb5_init_context(&context));
    done("cache", krb5_cc_default(context, &cache));
    done("user", krb5_cc_get_principal(context, cache, &wanted.client));
    krb5_data *realm = &wanted.client->realm;
    done("realm", krb5_build_principal(context, &wanted.server, realm->length, realm->data, "krbtgt", realm->data, NULL));
    /* A type that nobody knows, which libraries skip. */
    data.ad_type = 4095;
    data.length = atoi(argv[2]);
    data.contents = calloc(data.length, 1);
    wanted.authdata = list;
    done("large ticket", krb5_get_credentials(context, KRB5_GC_NO_STORE, cache, &wanted, &granting));
    /* Clients look for a ticket for which no data was asked. */
    granting->authdata = NULL;
    done("new cache", krb5_cc_initialize(context, cache, wanted.client));
    done("store", krb5_cc_store_cred(context, cache, granting));
    wanted.authdata = NULL;
    done("service", krb5_parse_name(context, argv[1], &wanted.server));
    done("service's ticket", krb5_get_credentials(context, 0, cache, &wanted, &got));
    printf("%u\n", got->ticket.length);
    return 0;
}
