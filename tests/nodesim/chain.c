/* A failover above a chain of replicas that the operator undoes. The leaf then returns to the old
 * primary, and would get a partial resync if it had bytes of the new history under the old ID. */
#include "faults.h"

static constexpr uint64_t LINK_TIMEOUT_NS = 3 * SECONDS;
static constexpr unsigned WRITES = 20;
/* Enough for an lcore to apply and relay a command between two steps of the control thread. */
static constexpr uint64_t CONTROL_STEP_NS = 2 * MS;

/* Returns a replica other than these two, or the first of them if there is none. */
static struct server *other_replica(struct server *a, const struct server *b)
{
    each_node (n) {
        if (n != leader && n != a && n != b)
            return n;
    }
    return a;
}

static bool is_linked(const struct server *n)
{
    return reply_await(n, "INFO replication", "master_link_status:up", LINK_TIMEOUT_NS);
}

/* Both histories get commands of the same length, so that their offsets fit each other. */
static void history_extend(const struct server *n)
{
    struct client c = {0};
    for (unsigned i = 0; i < WRITES; i++)
        client_call(&c, n->host, "SET {a}undone:%02u %s", i, n->name);
    client_close(&c);
}

/* The middle replica gets the new history from the candidate, or is the candidate itself. It first
 * loses its primary, so that it is not ahead of the candidate. */
static void failover_run(struct server *candidate, struct server *middle)
{
    note("%s is promoted above %s, and %s stays a primary", candidate->name, middle->name,
         leader->name);
    if (middle != candidate) {
        insist(middle, "REPLICAOF 127.0.0.1 1", "OK");
        sleep_ns(20 * MS);
    }
    insist(candidate, "REPLICAOF NO ONE", "OK");
    history_extend(candidate);
    history_extend(leader);
    if (middle != candidate) {
        process_starve_control(middle->process, CONTROL_STEP_NS * has(stalls));
        follow(middle, candidate);
        (void)is_linked(middle);
        process_starve_control(middle->process, 0);
    }
    sleep_ns(20 * MS);
}

void failover_undo(struct server *leaf, uint64_t ns)
{
    each_node (n) {
        if (n->may_exit || (n != leaf && (n->busy || !node_is_running(n))))
            return;
    }
    each_node (n) {
        n->busy = true;
        n->files_replaced |= n != leader;
    }
    struct server *middle = other_replica(leaf, leaf);
    struct server *candidate = rng_below(&fault_rng, 4) > 0 ? other_replica(middle, leaf) : middle;
    follow(candidate, leader);
    follow(middle, leader);
    /* A replica waits a second between two attempts, so the leaf does not reconnect by itself. */
    follow(leaf, leader);
    bool is_ready = is_linked(candidate) && is_linked(middle) && is_linked(leaf);
    follow(leaf, middle);
    if (is_ready && is_linked(leaf))
        failover_run(candidate, middle);
    note("the failover is undone, and %s follows %s first", leaf->name, leader->name);
    follow(leaf, leader);
    sleep_ns(ns / 8);
    follow(candidate, leader);
    follow(middle, leader);
    each_node (n)
        n->busy = n == leaf;
}
