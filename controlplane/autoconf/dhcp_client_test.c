#include "dhcp_client.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#define S UINT64_C(1000000)
#define ADDRESS 0x0a000032u
#define SERVER 0x0a000001u

static const uint8_t own_mac[6] = {2, 0, 0, 0, 0, 1}, server_mac[6] = {2, 0, 0, 0, 0, 2};
static const uint8_t other_mac[6] = {2, 0, 0, 0, 0, 3};
static struct dhcp_client c;
static struct dhcp_reply lease; /* what the server sends */
static uint64_t now_us;

static int set_up(void **state)
{
    dhcp_client_init(&c, own_mac, 1500, 1);
    now_us = 1000 * S;
    lease = (struct dhcp_reply){.server = SERVER,
                                .lease_s = 800,
                                .renew_s = 400,
                                .rebind_s = 700,
                                .settings = {.address = ADDRESS, .prefix = 24}};
    memcpy(lease.client_mac, own_mac, sizeof(own_mac));
    return 0;
}

/* Advances the time to the client's timer, and runs it. */
static struct dhcp_actions next(void)
{
    if (c.due_us > now_us) {
        assert_int_equal(dhcp_client_tick(&c, c.due_us - 1).send, DHCP_SEND_NOTHING);
        now_us = c.due_us;
    }
    return dhcp_client_tick(&c, now_us);
}

static struct dhcp_actions answer(enum dhcp_type type)
{
    lease.type = type;
    lease.xid = c.xid;
    return dhcp_client_receive(&c, &lease, server_mac, now_us);
}

static void reach_probing(void)
{
    assert_int_equal(next().request.type, DHCP_DISCOVER);
    struct dhcp_actions a = answer(DHCP_OFFER);
    assert_int_equal(a.send, DHCP_SEND_BROADCAST);
    assert_int_equal(a.request.type, DHCP_REQUEST);
    assert_int_equal(a.request.requested_address, ADDRESS);
    assert_int_equal(a.request.server, SERVER);
    assert_int_equal(a.request.client_address, 0);
    answer(DHCP_ACK);
}

static void finish_probing(void)
{
    for (unsigned i = 0; i < DHCP_PROBES; i++)
        assert_int_equal(next().send, DHCP_SEND_PROBE);
    assert_int_equal(next().news, DHCP_NEWS_ACQUIRED);
}

static void acquire(void)
{
    reach_probing();
    finish_probing();
}

static void test_discover_backs_off(void **state)
{
    uint32_t xid = next().request.xid;
    for (unsigned i = 0; i < 100; i++) {
        uint64_t mean_us = i < 5 ? S << i : 32 * S;
        assert_in_range(c.due_us - now_us, mean_us * 3 / 4, mean_us * 5 / 4);
        assert_int_equal(next().request.xid, xid);
    }
    dhcp_client_link_up(&c, now_us);
    assert_int_equal(dhcp_client_tick(&c, now_us).request.type, DHCP_DISCOVER);
}

static void test_silent_server_lets_the_lease_expire(void **state)
{
    const uint64_t start_us = now_us;
    acquire();
    struct dhcp_actions a = next();
    assert_int_equal(now_us, start_us + 400 * S);
    assert_int_equal(a.request.client_address, ADDRESS);
    assert_int_equal(a.request.requested_address | a.request.server, 0);
    assert_int_equal(c.due_us, start_us + 550 * S);
    while (a.send == DHCP_SEND_TO_SERVER)
        a = next();
    assert_int_equal(now_us, start_us + 700 * S);
    assert_int_equal(a.news, DHCP_NEWS_OVERDUE);
    while (a.send == DHCP_SEND_BROADCAST)
        a = next();
    assert_int_equal(now_us, start_us + 800 * S);
    assert_int_equal(a.news, DHCP_NEWS_EXPIRED);
    a = next();
    assert_int_equal(a.request.type, DHCP_DISCOVER);
    assert_int_equal(a.request.requested_address, ADDRESS);
}

static void test_renewal_counts_from_its_request(void **state)
{
    acquire();
    next();
    now_us += 3 * S;
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_RENEWED);
    assert_int_equal(c.expire_us, now_us + 797 * S);
    assert_int_equal(answer(DHCP_NAK).news, DHCP_NEWS_NONE); /* the transaction is over */
    next();
    lease.settings.gateway = SERVER;
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_CHANGED);
}

static void test_other_servers_count_only_when_rebinding(void **state)
{
    acquire();
    next();
    lease.server++;
    assert_int_equal(answer(DHCP_NAK).news, DHCP_NEWS_NONE);
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_NONE);
    while (c.state != DHCP_REBINDING)
        next();
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_RENEWED);
    assert_int_equal(c.lease.server, SERVER + 1);
}

static void test_replies_to_others_are_ignored(void **state)
{
    next();
    lease.type = DHCP_OFFER;
    lease.xid = c.xid + 1;
    dhcp_client_receive(&c, &lease, server_mac, now_us);
    answer(DHCP_ACK);
    lease.client_mac[5]++;
    answer(DHCP_OFFER);
    assert_int_equal(c.state, DHCP_SELECTING);
}

static void test_revocation(void **state)
{
    acquire();
    next();
    lease.settings.address++;
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_REVOKED);
    finish_probing();
    next();
    assert_int_equal(answer(DHCP_NAK).news, DHCP_NEWS_REVOKED);
    assert_int_equal(dhcp_client_tick(&c, now_us).request.type, DHCP_DISCOVER);
    assert_int_equal(c.previous_address, 0);
}

static void test_refusing_server_is_not_flooded(void **state)
{
    unsigned attempts = 0;
    for (uint64_t end_us = now_us + 600 * S; now_us < end_us; attempts++) {
        next();
        answer(DHCP_OFFER);
        assert_int_equal(answer(DHCP_NAK).news, DHCP_NEWS_REFUSED);
        assert_in_range(attempts, 0, 35);
    }
    next();
    answer(DHCP_OFFER);
    for (unsigned i = 1; i < DHCP_REQUEST_TRIES; i++)
        assert_int_equal(next().request.type, DHCP_REQUEST);
    next();
    assert_int_equal(c.state, DHCP_SELECTING);
}

static void test_address_in_use_is_declined(void **state)
{
    reach_probing();
    next();
    assert_int_equal(dhcp_client_claimed(&c, ADDRESS, server_mac, now_us).news, DHCP_NEWS_NONE);
    assert_int_equal(dhcp_client_claimed(&c, SERVER, other_mac, now_us).news, DHCP_NEWS_NONE);
    struct dhcp_actions a = dhcp_client_claimed(&c, ADDRESS, other_mac, now_us);
    assert_int_equal(a.request.type, DHCP_DECLINE);
    assert_int_equal(a.request.requested_address, ADDRESS);
    assert_int_equal(c.due_us, now_us + DHCP_DECLINE_WAIT_US);
    assert_int_equal(answer(DHCP_OFFER).send, DHCP_SEND_NOTHING);
    acquire();
}

static void test_link_up_confirms_even_an_infinite_lease(void **state)
{
    lease.lease_s = DHCP_LEASE_INFINITE;
    acquire();
    assert_int_equal(c.due_us, UINT64_MAX);
    dhcp_client_link_up(&c, now_us);
    for (unsigned i = 0; i < 3; i++) {
        struct dhcp_actions a = next();
        assert_int_equal(a.send, DHCP_SEND_BROADCAST);
        assert_int_equal(a.request.client_address, ADDRESS);
        assert_in_range(c.due_us - now_us, 1, 5 * S);
    }
    assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_RENEWED);
}

static void test_overdue_is_reported_after_a_link_flap(void **state)
{
    acquire();
    for (unsigned leases = 0; leases < 2; leases++) {
        dhcp_client_link_up(&c, now_us);
        while (next().news != DHCP_NEWS_OVERDUE)
            assert_true(now_us < c.rebind_us);
        assert_int_equal(now_us, c.rebind_us);
        dhcp_client_link_up(&c, now_us);
        assert_int_equal(next().news, DHCP_NEWS_NONE);
        assert_int_equal(answer(DHCP_ACK).news, DHCP_NEWS_RENEWED);
    }
}

/* Under random loss, DHCPNAKs, link changes and stalls, the client uses an address only within a
 * lease that the server granted, and reports each gain and loss. */
static void test_random_events(void **state)
{
    struct rng rng;
    uint64_t granted_us = 0;
    unsigned acquired = 0, lost = 0;
    rng_seed(&rng, 1);
    for (unsigned step = 0; step < 100000; step++) {
        uint64_t dice = rng_below(&rng, 100);
        if (dice == 0)
            now_us += rng_below(&rng, 1000 * S);
        if (dice == 1)
            dhcp_client_link_up(&c, now_us);
        struct dhcp_actions a = next(), b = {0};
        assert_true(!dhcp_state_has_lease(c.state) || now_us < granted_us);
        if (a.request.type == DHCP_DISCOVER && dice > 50)
            b = answer(DHCP_OFFER);
        if ((a.request.type == DHCP_REQUEST || b.request.type == DHCP_REQUEST) && dice > 80) {
            granted_us = now_us + lease.lease_s * S;
            b = answer(dice > 97 ? DHCP_NAK : DHCP_ACK);
        }
        acquired += a.news == DHCP_NEWS_ACQUIRED;
        lost += a.news == DHCP_NEWS_EXPIRED || b.news == DHCP_NEWS_REVOKED;
        assert_int_equal(acquired - lost, dhcp_state_has_lease(c.state));
    }
    assert_true(lost > 500);
}

#define TEST(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_discover_backs_off),
        TEST(test_silent_server_lets_the_lease_expire),
        TEST(test_renewal_counts_from_its_request),
        TEST(test_other_servers_count_only_when_rebinding),
        TEST(test_replies_to_others_are_ignored),
        TEST(test_revocation),
        TEST(test_refusing_server_is_not_flooded),
        TEST(test_address_in_use_is_declined),
        TEST(test_link_up_confirms_even_an_infinite_lease),
        TEST(test_overdue_is_reported_after_a_link_flap),
        TEST(test_random_events),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
