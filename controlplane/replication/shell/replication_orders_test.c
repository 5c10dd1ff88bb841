/* REPLICAOF while the previous one is still in progress. Explores every order of up to DEPTH
 * commands, barriers and link events. After each sequence, the node must reach the role that was
 * requested last. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "log.h"
#include "replica_bench.h"
#include "replica_step.h"
#include "replication_cluster.h"

#define DEPTH 5
#define NO_ONE "no"

enum event {
    EVENT_FOLLOW_A, /* REPLICAOF */
    EVENT_FOLLOW_B,
    EVENT_LEAD,
    EVENT_BARRIER, /* the role changes */
    EVENT_ANSWER,  /* the primary accepts PSYNC */
    EVENT_REFUSED, /* the connection is refused */
    EVENT_SYNCED,  /* the payload has replaced the dataset */
    EVENT_GONE,    /* the link fails */
    EVENT_RELEASED,
    EVENT_SPOILT, /* DEBUG RELOAD */
    EVENT_COUNT
};

static const char *const names[EVENT_COUNT] = {"follow-a", "follow-b", "lead",   "barrier",
                                               "answer",   "refused",  "synced", "gone",
                                               "released", "spoilt"};

/* Model state that is hidden from the shell. */
static struct world {
    const char *wanted;
    unsigned asked, passed; /* commands sent; barriers passed */
    struct primary_link *live;
    bool synced, gone; /* the link has reported these events */
    bool in_place;     /* the dataset matches the history that PSYNC would name */
    uint64_t now_us;
} w;

static enum event path[DEPTH];
static unsigned path_len;

static void holds(bool good, const char *what)
{
    if (good)
        return;
    for (unsigned i = 0; i < path_len; i++)
        print_error("%s ", names[path[i]]);
    fail_msg("%s", what);
}

static bool is_possible(enum event event)
{
    switch (event) {
    case EVENT_BARRIER:
        return w.passed < b.barriers;
    case EVENT_ANSWER:
    case EVENT_REFUSED:
        return b.closed < b.opened;
    case EVENT_SYNCED:
        return w.live && w.live->full && !w.synced && !w.gone;
    case EVENT_GONE:
        return w.live && !w.gone;
    case EVENT_RELEASED:
        return w.live && w.live->end_asked;
    case EVENT_SPOILT:
        return b.follows && w.passed == b.barriers;
    default:
        return true;
    }
}

static void command(const char *host)
{
    w.wanted = host;
    w.asked++;
    replicaof(host, strcmp(host, NO_ONE) == 0 ? "one" : "6379");
}

static void barrier(void)
{
    holds(!w.live, "the role changes while a link applies its stream");
    w.in_place = b.follows ? b.log_on : true;
    w.passed++;
    role_changes();
}

/* Completes the handshake; the lcore then receives a payload or the stream. */
static void answer(void)
{
    holds(!w.live, "two concurrent links");
    link_mail_post_control(&b.link->connected);
    run();
    says("+PONG\r\n");
    says("+OK\r\n+OK json-bloom\r\n+OK\r\n");
    bool partial = !strstr(b.sent, "PSYNC\r\n$1\r\n?");
    holds(!partial || w.in_place, "the dataset does not match the history that PSYNC names");
    says(partial ? "+CONTINUE\r\n" : "+FULLRESYNC " ID_A " 100\r\n");
    w.live = b.primary;
    holds(w.live != NULL, "the link goes to its lcore");
    w.live->end.run = on_end;
    w.synced = w.gone = false;
}

static void refuse(void)
{
    b.link->why = STREAM_END_REFUSED;
    link_mail_post_control(&b.link->gone);
    run();
}

static void happen(enum event event)
{
    switch (event) {
    case EVENT_FOLLOW_A:
        command("10.0.0.1");
        return;
    case EVENT_FOLLOW_B:
        command("10.0.0.2");
        return;
    case EVENT_LEAD:
        command(NO_ONE);
        return;
    case EVENT_BARRIER:
        barrier();
        return;
    case EVENT_ANSWER:
        answer();
        return;
    case EVENT_REFUSED:
        refuse();
        return;
    case EVENT_SYNCED:
        w.synced = w.in_place = true;
        b.log_end = 100;
        lcore_sends(&w.live->synced);
        return;
    case EVENT_GONE:
        w.gone = true;
        lcore_sends(&w.live->gone);
        return;
    case EVENT_RELEASED: {
        struct primary_link *link = w.live;
        w.live = NULL;
        lcore_sends(&link->released);
        return;
    }
    default:
        w.in_place = w.live && w.live->full && !w.synced && w.in_place;
        repl_shell_spoilt(b.shell);
        run();
    }
}

static void settle(void)
{
    static const enum event ends[] = {EVENT_RELEASED, EVENT_BARRIER, EVENT_ANSWER, EVENT_SYNCED};
    bool leads = strcmp(w.wanted, NO_ONE) == 0;
    for (int i = 0; i < 8; i++) {
        for (size_t k = 0; k < sizeof(ends) / sizeof(ends[0]); k++) {
            if (is_possible(ends[k]))
                happen(ends[k]);
        }
        w.now_us += 2 * REPLICA_RETRY_US;
        repl_shell_round(b.shell, clock_now_us() + w.now_us);
        run();
    }
    holds(b.answered == w.asked, "each REPLICAOF is answered");
    holds(w.passed == b.barriers && b.follows == !leads, "the node's role");
    holds(view()->role == (leads ? REPL_ROLE_PRIMARY : REPL_ROLE_REPLICA),
          "the role that is shown");
    holds(leads == !w.live, "there is a link");
    holds(!leads || b.probe == nullptr, "a primary probes no lag");
    holds(leads || (view()->link == REPL_LINK_CONNECTED && view()->synced), "the link is up");
    holds(leads || strcmp(view()->primary_host, w.wanted) == 0, "the primary is the right one");
}

static void walk(bool from_replica)
{
    bench_begin();
    w = (struct world){.wanted = NO_ONE};
    if (from_replica) {
        static const enum event first[] = {EVENT_FOLLOW_A, EVENT_BARRIER, EVENT_ANSWER,
                                           EVENT_SYNCED};
        for (size_t i = 0; i < sizeof(first) / sizeof(first[0]); i++)
            happen(first[i]);
    }
    for (unsigned i = 0; i < path_len; i++)
        happen(path[i]);
}

/* The shell cannot be copied, so each path is replayed from the start. */
static unsigned explore(bool from_replica)
{
    unsigned possible = 0, paths = 1;
    walk(from_replica);
    for (enum event event = 0; event < EVENT_COUNT; event++)
        possible |= (unsigned)is_possible(event) << event;
    settle();
    (void)teardown(NULL);
    for (enum event event = 0; event < EVENT_COUNT && path_len < DEPTH; event++) {
        if (possible >> event & 1) {
            path[path_len++] = event;
            paths += explore(from_replica);
            path_len--;
        }
    }
    return paths;
}

static void test_every_order(void **state)
{
    print_message("%u paths\n", explore(false));
}

static void test_every_order_of_a_replica(void **state)
{
    print_message("%u paths\n", explore(true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_order),
        cmocka_unit_test(test_every_order_of_a_replica),
    };
    clock_init();
    assert_true(log_open("/dev/null", LOG_LEVEL_WARNING));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
