/* Measures the lcore cost of requests by running the node's loop on ports with built-in clients
 * (engine_node.h). engine_samples.h describes the measurement and the output. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "engine_node.h"
#include "engine_primary.h"
#include "engine_replica.h"
#include "engine_samples.h"
#include "engine_writer.h"

#define MAIL_EVERY_US 1000

static void lcores_wait(struct engine_node *n, sem_t *done)
{
    const struct engine_options *o = n->options;
    bool gets_mail =
        o->replica || (o->cluster && o->workload.name && strstr(o->workload.name, "publish"));
    for (unsigned left = o->lcores; left > 0;) {
        if (gets_mail && !engine_node_read_mail(n))
            usleep(MAIL_EVERY_US);
        left -= (gets_mail ? sem_trywait(done) : sem_wait(done)) == 0;
    }
}

int main(int argc, char **argv)
{
    static struct engine_options o;
    static struct engine_samples samples;
    static struct engine_node n = {.options = &o, .on_idle = engine_lcore_idle};
    if (!engine_options_parse(argc, argv, &o))
        return EXIT_FAILURE;
    CHECK(engine_samples_init(&samples, &o));
    for (unsigned i = 0; i < o.lcores && i < EAL_LCORES_MAX; i++)
        n.idle_args[i] = &samples.lcores[i];
    if (!engine_node_build(&n))
        return EXIT_FAILURE;
    if (o.primary) {
        engine_primary_run(&n);
        engine_node_stop(&n);
        return EXIT_SUCCESS;
    }
    samples.log = n.node.repl_log;
    if (o.replica)
        engine_replica_attach(&n);
    if (o.aof != NULL)
        engine_writer_start(&n.node, o.aof);
    for (unsigned i = 0; i < o.lcores; i++) {
        samples.lcores[i].port = n.ports[i];
        eal_lcore_launch(&n.eal, (int)i, lcore_run, n.lcores[i]);
    }
    lcores_wait(&n, &samples.done);
    if (o.aof != NULL)
        engine_writer_release();
    engine_node_stop(&n);
    return EXIT_SUCCESS;
}
