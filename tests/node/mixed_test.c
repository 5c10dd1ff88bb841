/* Clients send pipelines of mixed commands, several clients per burst. Each must read its own
 * writes, and its reads must be monotonic. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "node_fixture.h"
#include "rng.h"

#define CLIENTS 6
#define TURNS 1500
#define PIPELINE_MAX 20
#define KEYS 3      /* private keys per client */
#define COMMAND 128 /* maximum bytes of a command or its reply */

struct client {
    struct peer *peer;
    unsigned number;
    char values[KEYS][24]; /* "" if the key does not exist */
    unsigned read;         /* last value read from the shared key */
    char request[PIPELINE_MAX * COMMAND], reply[PIPELINE_MAX * COMMAND];
    size_t request_len, reply_len;
};

static void request_add(struct client *c, const char *const *words)
{
    unsigned count = 0;
    while (words[count])
        count++;
    c->request_len += (size_t)sprintf(c->request + c->request_len, "*%u\r\n", count);
    for (unsigned i = 0; i < count; i++)
        c->request_len += (size_t)sprintf(c->request + c->request_len, "$%zu\r\n%s\r\n",
                                          strlen(words[i]), words[i]);
}

static void reply_expect(struct client *c, const char *reply)
{
    c->reply_len += (size_t)sprintf(c->reply + c->reply_len, "%s", reply);
}

static void value_expect(struct client *c, const char *value)
{
    char reply[COMMAND];
    sprintf(reply, "$%zu\r\n%s\r\n", strlen(value), value);
    reply_expect(c, *value ? reply : "$-1\r\n");
}

static void sets(struct client *c, struct rng *rng, const char *key, char *value)
{
    const char *name = rng_below(rng, 8) ? "SET" : "set";
    sprintf(value, "%0*u", rng_below(rng, 2) ? 7 : 20, (unsigned)rng_below(rng, 1000000));
    if (rng_below(rng, 6) == 0)
        request_add(c, (const char *[]){name, key, value, "EX", "1000", NULL});
    else
        request_add(c, (const char *[]){name, key, value, NULL});
    reply_expect(c, "+OK\r\n");
}

static void private_key_command(struct client *c, struct rng *rng)
{
    unsigned number = (unsigned)rng_below(rng, KEYS);
    char key[COMMAND], *value = c->values[number];
    sprintf(key, "client:%u:%u", c->number, number);
    uint64_t dice = rng_below(rng, 20);
    if (dice < 12) {
        request_add(c, (const char *[]){rng_below(rng, 8) ? "GET" : "get", key, NULL});
        value_expect(c, value);
    } else if (dice < 17) {
        sets(c, rng, key, value);
    } else if (dice < 18) {
        request_add(c, (const char *[]){"GETSET", key, "7", NULL});
        value_expect(c, value);
        strcpy(value, "7");
    } else if (dice < 19) {
        request_add(c, (const char *[]){"DEL", key, NULL});
        reply_expect(c, *value ? ":1\r\n" : ":0\r\n");
        *value = '\0';
    } else {
        request_add(c, (const char *[]){"PING", NULL});
        reply_expect(c, "+PONG\r\n");
    }
}

/* Client 0 increments the shared key. The value that another client reads is unpredictable. */
static void shared_key_command(struct client *c, struct rng *rng, unsigned *number)
{
    char value[8];
    bool counts = c->number == 0 && rng_below(rng, 2);
    *number += counts;
    sprintf(value, "%06u", *number % 1000000);
    if (!counts) {
        request_add(c, (const char *[]){"GET", "common:key", NULL});
        value_expect(c, c->number == 0 ? value : "??????");
        return;
    }
    request_add(c, (const char *[]){"SET", "common:key", value, NULL});
    reply_expect(c, "+OK\r\n");
}

/* known is the shared key's last acknowledged value before the requests were sent. */
static void reply_check(struct client *c, unsigned known)
{
    const char *got = peer_bytes(c->peer, c->reply_len);
    for (size_t i = 0; i < c->reply_len; i++) {
        if (c->reply[i] != '?') {
            if (got[i] != c->reply[i])
                fail_msg("client %u wanted '%.*s', got '%.*s'", c->number, (int)c->reply_len,
                         c->reply, (int)c->reply_len, got);
            continue;
        }
        unsigned number = (unsigned)strtoul(got + i, NULL, 10);
        assert_in_range(number, known > c->read ? known : c->read, 999999);
        c->read = number;
        i += 5;
    }
}

static void each_reads_what_it_has_written(void **state)
{
    struct client *clients = calloc(CLIENTS, sizeof(*clients));
    struct rng rng;
    unsigned number = 0;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = (struct client){.peer = peer_open(*state), .number = i};
    PEER_SAYS(clients[0].peer, "SET common:key 000000\r\n", "+OK\r\n");
    for (unsigned turn = 0; turn < TURNS; turn++) {
        unsigned known = number, most = 1 + (unsigned)rng_below(&rng, PIPELINE_MAX);
        for (struct client *c = clients; c < clients + CLIENTS; c++) {
            c->request_len = c->reply_len = 0;
            for (uint64_t left = 1 + rng_below(&rng, most); left > 0; left--) {
                if (rng_below(&rng, 4) == 0)
                    shared_key_command(c, &rng, &number);
                else
                    private_key_command(c, &rng);
            }
            peer_send(c->peer, c->request, c->request_len);
        }
        for (unsigned i = 0; i < CLIENTS; i++)
            reply_check(&clients[i], known);
    }
    for (unsigned i = 0; i < CLIENTS; i++)
        peer_close(clients[i].peer);
    free(clients);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_reads_what_it_has_written, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(each_reads_what_it_has_written, node_setup_two,
                                        node_teardown),
    };
    return cmocka_run_group_tests_name("mixed", tests, NULL, NULL);
}
