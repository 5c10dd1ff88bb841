/* Clients that wait for a shift on a hot slot. The linker redirects ks_shift_try(), so that the
 * test decides when a shift begins, not the clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "clock.h"
#include "hot_slot.h"
#include "keyhash.h"
#include "node_fixture.h"
#include "worker.h"

#define INCR "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
#define GET "*2\r\n$3\r\nGET\r\n$1\r\nn\r\n"
#define SET_OTHER "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n2\r\n"
#define GET_OTHER "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"
#define SEND(peer, text) peer_send(peer, text, sizeof(text) - 1)
#define ROUNDS 20
#define UNHURRIED_FACTOR 2000

static bool shifts_refused, unhurried;

/* Stretches the time limit of an iteration. If the limit expires within a client's pipeline, the
 * remaining commands are classified separately, and a final INCR then waits for a shift. */
uint64_t __real_clock_tsc_hz(void);
uint64_t __wrap_clock_tsc_hz(void);
uint64_t __wrap_clock_tsc_hz(void)
{
    return __real_clock_tsc_hz() * (unhurried ? UNHURRIED_FACTOR : 1);
}

bool __real_ks_shift_try(struct ks *ks, unsigned place, uint64_t now);
bool __wrap_ks_shift_try(struct ks *ks, unsigned place, uint64_t now);
bool __wrap_ks_shift_try(struct ks *ks, unsigned place, uint64_t now)
{
    return !shifts_refused && __real_ks_shift_try(ks, place, now);
}

/* The slot stays hot. */
void __wrap_ks_hot_idle(struct ks *ks, unsigned place, uint64_t now);
void __wrap_ks_hot_idle(struct ks *ks, unsigned place, uint64_t now)
{
}

static int setup(void **state)
{
    int result = node_setup_one(state);
    uint64_t now = clock_tsc();
    for (unsigned i = 0; i < 2; i++)
        ks_hot_note(node_worker(*state, 0)->ks, key_slot(slice_str("n")), now);
    shifts_refused = true;
    return result;
}

static void other_clients_are_served_meanwhile(void **state)
{
    struct peer *writer = peer_open(*state), *other = peer_open(*state);
    PEER_SAYS(other, "SET k 1\r\n", "+OK\r\n");
    unhurried = true;
    SEND(writer, INCR GET INCR SET_OTHER GET_OTHER INCR GET);
    PEER_SAYS(other, GET GET_OTHER, "$-1\r\n$1\r\n1\r\n");
    /* A client with few writes to the slot only takes its lock. */
    PEER_SAYS(other, GET_OTHER GET_OTHER GET_OTHER INCR, "$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n:1\r\n");
    unhurried = false;
    peer_rounds(writer, ROUNDS);
    assert_int_equal(peer_received(writer), 0);
    shifts_refused = false;
    peer_expect(writer, ":2\r\n$1\r\n2\r\n:3\r\n+OK\r\n$1\r\n2\r\n:4\r\n$1\r\n4\r\n");
    peer_close(writer);
    peer_close(other);
}

/* More commands wait than one burst holds. */
static void each_waiting_command_runs_once_and_in_order(void **state)
{
    enum { CLIENTS = 20, DEPTH = 8, FIRST = 1000, REPLY_BYTES = sizeof(":1000\r\n") - 1 };
    struct peer *peers[CLIENTS];
    bool replied[CLIENTS * DEPTH] = {0};
    for (unsigned i = 0; i < CLIENTS; i++)
        peers[i] = peer_open(*state);
    shifts_refused = false;
    PEER_SAYS(peers[0], "SET n 999\r\n", "+OK\r\n");
    shifts_refused = true;
    for (unsigned n = 0; n < CLIENTS * DEPTH; n++)
        SEND(peers[n / DEPTH], INCR);
    peer_rounds(peers[0], ROUNDS);
    shifts_refused = false;
    for (unsigned i = 0; i < CLIENTS; i++) {
        const char *replies = peer_bytes(peers[i], DEPTH * REPLY_BYTES);
        for (int n = 0, last = -1; n < DEPTH; n++) {
            int value = atoi(replies + n * REPLY_BYTES + 1) - FIRST;
            assert_in_range(value, last + 1, CLIENTS * DEPTH - 1);
            assert_false(replied[value]);
            replied[value] = true;
            last = value;
        }
        peer_close(peers[i]);
    }
}

/* The other client has a turn after the writers, and not after their first burst. An iteration that
 * runs out of time ends the turns of its burst early, so the count may be below the total. */
static void waiting_clients_keep_their_turns(void **state)
{
    enum { CLIENTS = 20, DEPTH = 40, BURST = 64 };
    struct peer *peers[CLIENTS], *other = peer_open(*state);
    char pipeline[DEPTH * (sizeof(INCR) - 1)];
    for (unsigned n = 0; n < DEPTH; n++)
        memcpy(pipeline + n * (sizeof(INCR) - 1), INCR, sizeof(INCR) - 1);
    for (unsigned i = 0; i < CLIENTS; i++) {
        peers[i] = peer_open(*state);
        peer_send(peers[i], pipeline, sizeof(pipeline));
    }
    peer_rounds(other, 10 * ROUNDS);
    SEND(other, GET);
    shifts_refused = false;
    const char *reply = (const char *)peer_bytes(other, strlen("$3\r\n800\r\n"));
    assert_in_range(strtoul(reply + strlen("$3\r\n"), NULL, 10), 3 * BURST, CLIENTS * DEPTH);
    for (unsigned i = 0; i < CLIENTS; i++)
        peer_abort(peers[i]);
    peer_close(other);
}

static void a_waiting_client_may_leave_or_be_killed(void **state)
{
    struct peer *leaves = peer_open(*state), *killed = peer_open(*state);
    struct peer *other = peer_open(*state);
    char kill[32];
    SEND(killed, "CLIENT ID\r\n");
    int len = sprintf(kill, "CLIENT KILL ID %c\r\n", peer_bytes(killed, strlen(":1\r\n"))[1]);
    SEND(killed, INCR);
    peer_rounds(other, ROUNDS);
    peer_send(other, kill, (size_t)len);
    peer_expect(other, ":1\r\n");
    SEND(leaves, INCR INCR);
    peer_close(leaves);
    peer_rounds(other, ROUNDS);
    shifts_refused = false;
    peer_expect_end(killed);
    peer_rounds(other, ROUNDS);
    PEER_SAYS(other, GET, "$1\r\n2\r\n");
    peer_close(killed);
    peer_close(other);
}

static void watch_and_blocked_clients_see_each_write(void **state)
{
    struct peer *writer = peer_open(*state), *watcher = peer_open(*state);
    shifts_refused = false;
    PEER_SAYS(watcher, "WATCH n\r\n", "+OK\r\n");
    PEER_SAYS(writer, INCR INCR, ":1\r\n:2\r\n");
    PEER_SAYS(watcher, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
    SEND(watcher, "BLPOP {n}q 0\r\n");
    peer_rounds(watcher, ROUNDS);
    PEER_SAYS(writer,
              "*3\r\n$5\r\nLPUSH\r\n$4\r\n{n}q\r\n$1\r\na\r\n"
              "*3\r\n$5\r\nLPUSH\r\n$4\r\n{n}q\r\n$1\r\nb\r\n",
              ":1\r\n:1\r\n");
    peer_expect(watcher, "*2\r\n$4\r\n{n}q\r\n$1\r\na\r\n");
    peer_close(writer);
    peer_close(watcher);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(other_clients_are_served_meanwhile, setup, node_teardown),
        cmocka_unit_test_setup_teardown(each_waiting_command_runs_once_and_in_order, setup,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(waiting_clients_keep_their_turns, setup, node_teardown),
        cmocka_unit_test_setup_teardown(a_waiting_client_may_leave_or_be_killed, setup,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(watch_and_blocked_clients_see_each_write, setup,
                                        node_teardown),
    };
    return cmocka_run_group_tests_name("hot", tests, NULL, NULL);
}
