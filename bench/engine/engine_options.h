/* Command-line options of engine-bench. */
#pragma once
#include "request_kinds.h"
#include "workload.h"

struct engine_options {
    unsigned lcores, connections, keys, value_bytes, rounds, requests;
    struct request_kinds kinds; /* a sample measures one kind, a round all */
    enum request_kind script;   /* script to load first; REQUEST_GET for none */
    const char *tls;            /* directory with node.crt and node.key; NULL for plaintext */
    const char *user;           /* ACL rules for the clients' (default) user; NULL for no limits */
    bool cluster;               /* cluster mode, with all slots */
    bool sync;                  /* also with the reply gate, and no replica to wait for */
    bool log;                   /* enable the replication log */
    bool replica;               /* also send it to a simulated replica (engine_replica.h) */
    bool tso;                   /* with TSO for that replica */
    const char *aof;            /* also write it to an AOF in this directory; NULL for none */
    bool primary;               /* be the replica of a simulated primary (engine_primary.h) */
    bool busy;                  /* idle lcores poll instead of sleeping */
    bool step;
    struct workload_options workload; /* replaces the mixes unless its name is NULL */
    const char *policy;               /* maxmemory-policy, if there is a limit */
    const char *maxmemory; /* NULL: 128mb for a workload that evicts, otherwise no limit */
};

/* Parses the options listed by `scripts/bench engine --help`, and --step, which waits for a line on
 * standard input before each sample. Returns false, with a message on stderr, if they are
 * invalid. */
bool engine_options_parse(int argc, char **argv, struct engine_options *o);
