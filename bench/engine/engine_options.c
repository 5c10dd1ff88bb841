#include "engine_options.h"
#include <getopt.h>
#include <stdio.h>
#include "check.h"
#include "clients.h"

/* Replaces GET with the script in every mix. */
static void script_use(struct engine_options *o, enum request_kind script)
{
    o->script = script;
    for (unsigned i = 0; i < o->kinds.mix_count; i++) {
        struct request_mix *mix = &o->kinds.mixes[i];
        if (mix->kind != REQUEST_GET)
            continue;
        mix->kind = script;
        if (mix->sets_percent == 0)
            snprintf(mix->name, sizeof(mix->name), "%s",
                     script == REQUEST_LIMITER ? "limiter" : "evalsha");
    }
}

/* Makes the workload the only kind of request. Returns false, with a message, on a conflict. */
static bool workload_use(struct engine_options *o)
{
    if (o->tls != NULL || o->script != REQUEST_GET || o->kinds.pipeline_count > 1) {
        fputs("--workload requires one pipeline depth, without --tls, --script or --limiter\n",
              stderr);
        return false;
    }
    o->workload.connections = o->connections;
    o->workload.pipeline = o->kinds.pipelines[0];
    o->workload.keys = o->keys;
    o->workload.parts = o->lcores;
    /* Samples count CPU time, so an lcore that waits for another one must not sleep. */
    o->busy = o->lcores > 1;
    o->workload.cluster = o->cluster;
    o->kinds.mix_count = o->kinds.order_count = 1;
    o->kinds.orders[0] = KEYS_UNIFORM;
    snprintf(o->kinds.mixes[0].name, sizeof(o->kinds.mixes[0].name), "%s", o->workload.name);
    return true;
}

/* Sets the options that were not given and whose defaults depend on --workload. */
static void defaults_apply(struct engine_options *o)
{
    bool workload = o->workload.name != NULL;
    if (o->connections == 0)
        o->connections = workload ? 16 : 50;
    if (o->keys == 0 && !workload)
        o->keys = 500000;
    if (o->kinds.pipeline_count == 0) {
        o->kinds.pipelines[0] = workload ? 32 : 1;
        o->kinds.pipelines[1] = 16;
        o->kinds.pipeline_count = workload ? 1 : 2;
    }
}

static bool option_take(int c, struct engine_options *o, enum request_kind *script)
{
    switch (c) {
    case 'L':
        return request_number_parse(optarg, &o->lcores);
    case 'k':
        return request_number_parse(optarg, &o->keys);
    case 'v':
        return request_number_parse(optarg, &o->value_bytes);
    case 'c':
        return request_number_parse(optarg, &o->connections);
    case 'r':
        return request_number_parse(optarg, &o->rounds);
    case 'n':
        return request_number_parse(optarg, &o->requests);
    case 'e':
    case 'l':
        if (*script != REQUEST_GET) {
            fputs("--script and --limiter are mutually exclusive\n", stderr);
            return false;
        }
        *script = c == 'e' ? REQUEST_EVALSHA : REQUEST_LIMITER;
        return true;
    case 't':
        o->tls = optarg;
        return true;
    case 'u':
        o->user = optarg;
        return true;
    case 'Y':
        o->sync = o->cluster = o->log = true;
        return true;
    case 'C':
        o->cluster = true;
        return true;
    case 'g':
        o->log = true;
        return true;
    case 'R':
        o->replica = o->log = true;
        return true;
    case 'T':
        o->tso = true;
        return true;
    case 'I':
        o->primary = o->busy = true;
        return true;
    case 'A':
        o->aof = optarg;
        o->log = true;
        return true;
    case 'w':
        o->workload.name = optarg;
        return true;
    case 'P':
        o->policy = optarg;
        return true;
    case 'M':
        o->maxmemory = optarg;
        return true;
    case 's':
        o->step = true;
        return true;
    default:
        return request_kinds_take(&o->kinds, c, optarg);
    }
}

bool engine_options_parse(int argc, char **argv, struct engine_options *o)
{
    static const struct option longs[] = {{"lcores", 1, 0, 'L'},
                                          {"keys", 1, 0, 'k'},
                                          {"value-bytes", 1, 0, 'v'},
                                          {"connections", 1, 0, 'c'},
                                          {"mix", 1, 0, 'm'},
                                          {"order", 1, 0, 'o'},
                                          {"pipeline", 1, 0, 'p'},
                                          {"rounds", 1, 0, 'r'},
                                          {"requests", 1, 0, 'n'},
                                          {"script", 0, 0, 'e'},
                                          {"limiter", 0, 0, 'l'},
                                          {"tls", 1, 0, 't'},
                                          {"user", 1, 0, 'u'},
                                          {"cluster", 0, 0, 'C'},
                                          {"sync", 0, 0, 'Y'},
                                          {"log", 0, 0, 'g'},
                                          {"step", 0, 0, 's'},
                                          {"workload", 1, 0, 'w'},
                                          {"policy", 1, 0, 'P'},
                                          {"maxmemory", 1, 0, 'M'},
                                          {"replica", 0, 0, 'R'},
                                          {"tso", 0, 0, 'T'},
                                          {"primary", 0, 0, 'I'},
                                          {"aof", 1, 0, 'A'},
                                          {0, 0, 0, 0}};
    enum request_kind script = REQUEST_GET;
    *o = (struct engine_options){
        .lcores = 1,
        .value_bytes = 32,
        .rounds = 60,
        .requests = 25000,
        .kinds = {.mixes = {{"get", REQUEST_GET, 0}, {"set", REQUEST_SET, 0}},
                  .mix_count = 2,
                  .orders = {KEYS_UNIFORM},
                  .order_count = 1},
        .policy = "allkeys-lru",
        .script = REQUEST_GET};
    int c;
    bool good = true;
    while (good && (c = getopt_long(argc, argv, "", longs, NULL)) != -1)
        good = option_take(c, o, &script);
    if (good && script != REQUEST_GET)
        script_use(o, script);
    defaults_apply(o);
    if (good && o->workload.name != NULL)
        good = workload_use(o);
    if (good && optind < argc)
        fprintf(stderr, "unexpected argument '%s'\n", argv[optind]);
    else if (good && ((o->keys > 0 && o->lcores > o->keys) || o->connections > CLIENTS_MAX))
        fprintf(stderr, "--keys must be at least --lcores, and --connections at most %d\n",
                CLIENTS_MAX);
    else if (good && o->primary && (o->lcores != 2 || o->log))
        fputs("--primary requires --lcores 2, and no option that enables the log\n", stderr);
    else if (good)
        return true;
    return false;
}
