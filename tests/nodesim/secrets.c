#include "secrets.h"
#include <stdio.h>

static const char *const secrets[] = {"first-secret-first-secret-first-secret",
                                      "second-secret-second-secret-second", "none"};

void secret_install(const struct server *n)
{
    disk_put(n->host, SECRET_PATH, secrets[0]);
}

/* Returns false if the node is down, or has moved to another host meanwhile. */
static bool file_load(const struct server *n, const char *text)
{
    struct host *host = n->host;
    struct client c = {0};
    disk_put(host, SECRET_PATH, text);
    bool loaded =
        reply_is_good(client_call(&c, host, "CONFIG SET cluster-secret-file " SECRET_PATH));
    client_close(&c);
    return loaded && n->host == host;
}

static void step_run(struct rng *rng, const char *first, const char *second)
{
    char text[128];
    snprintf(text, sizeof(text), "%s\n%s\n", first, second);
    each_node (n) {
        sleep_ns(rng_below(rng, 2 * SECONDS / node_count));
        while (!file_load(n, text))
            sleep_ns(200 * MS);
        note("%s has the secrets %.6s %.6s", n->name, first, second);
    }
}

void secrets_rotate(void *arg)
{
    struct rng rng;
    plan_rng(&rng, RNG_SECRETS);
    for (uint64_t from = 0, to;; from = to) {
        to = (from + 1 + rng_below(&rng, 2)) % 3;
        step_run(&rng, secrets[from], secrets[to]);
        step_run(&rng, secrets[to], secrets[from]);
        step_run(&rng, secrets[to], "");
    }
}
