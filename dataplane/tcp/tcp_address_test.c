/* Connections to a floating IP that is added and removed. */
#include "tcp_test.h"

#define FLOATS "10.77.0.9"

static void hold(const char *text)
{
    struct ip_addr a = text != NULL ? test_ip(text) : (struct ip_addr){0};
    floating_set(T.net.nif, &a, text != NULL, false);
    tcp_addresses_changed(T.tcp);
}

/* Sets the destination address of the peer's segments. */
static void peer_talks_to(const char *text)
{
    T.net.config.ip4 = test_ip(text);
}

static void test_it_is_served_like_the_nodes_own(void **state)
{
    struct ip_addr floats = test_ip(FLOATS);
    tcp_test_start(0);
    hold(FLOATS);
    peer_talks_to(FLOATS);
    OPEN();
    SEND(.seq = 1, .ack = 1, .data = "PING");
    assert_int_equal(T.user.received_len, 4);
    WRITE("PONG");
    EXPECT(.seq = 1, .ack = 5, .data = "PONG");
    assert_true(ip_addr_equal(&T.last.src, &floats));
    char name[STREAM_NAME_SIZE];
    T.user.stream->ops->name_local(T.user.stream, name);
    assert_string_equal(name, FLOATS ":6379");
}

static void test_connections_are_reset_when_it_goes(void **state)
{
    struct ip_addr floats = test_ip(FLOATS);
    tcp_test_start(0);
    hold(FLOATS);
    peer_talks_to(FLOATS);
    OPEN();
    hold(FLOATS);
    ADVANCE(1);
    EXPECT_NONE(); /* the address is still configured */
    hold(NULL);
    ADVANCE(1);
    EXPECT(.seq = 1, .ack = 1, .flags = RST | ACK);
    assert_true(ip_addr_equal(&T.last.src, &floats));
    assert_memory_equal(T.last.dst_mac, test_mac_peer, 6);
    assert_int_equal(T.user.ended, 1);
    assert_int_equal(STAT(address_resets), 1);
    SEND(.seq = 1, .ack = 1, .data = "PING");
    EXPECT_NONE();
}

/* A client that removes the address through that same address gets its reply before the RST. */
static void test_pending_reply_precedes_the_reset(void **state)
{
    tcp_test_start(0);
    hold(FLOATS);
    peer_talks_to(FLOATS);
    OPEN();
    hold(NULL);
    outbuf_append(&T.user.stream->out, "+OK", 3);
    T.user.stream->ops->kick(T.user.stream);
    ADVANCE(1);
    EXPECT(.seq = 1, .ack = 1, .data = "+OK");
    EXPECT(.seq = 4, .ack = 1, .flags = RST | ACK);
    EXPECT_NONE();
}

static void test_resets_wait_for_a_further_change(void **state)
{
    tcp_test_start(0);
    hold(FLOATS);
    peer_talks_to(FLOATS);
    OPEN();
    hold(FLOATS); /* starts a sweep */
    floating_set(T.net.nif, &(struct ip_addr){0}, 0, false);
    tcp_addresses_changing(T.tcp);
    ADVANCE(1);
    EXPECT_NONE();
    tcp_addresses_changed(T.tcp);
    ADVANCE(1);
    EXPECT(.seq = 1, .ack = 1, .flags = RST | ACK);
}

static void test_half_open_ones_too(void **state)
{
    tcp_test_start(0);
    hold(FLOATS);
    peer_talks_to(FLOATS);
    SEND(.flags = SYN, .seq = 0);
    EXPECT(.flags = SYN | ACK, .seq = 0, .ack = 1, .mss = 1460);
    hold(NULL);
    ADVANCE(1);
    assert_int_equal(STAT(address_resets), 1);
    assert_int_equal(STAT(conns_half_open), 0);
    EXPECT(.flags = RST | ACK, .seq = 1, .ack = 1);
}

static void test_others_stay(void **state)
{
    tcp_test_start(0);
    hold(FLOATS);
    OPEN();
    hold(NULL);
    for (int i = 0; i < 10; i++)
        ADVANCE(1);
    EXPECT_NONE();
    assert_int_equal(T.user.ended, 0);
    assert_int_equal(STAT(address_resets), 0);
}

/* For example, a replica takes over the address of its primary. */
static void test_connections_to_it_end_when_it_comes(void **state)
{
    tcp_test_start(0);
    CONNECT();
    hold("10.77.0.2");
    ADVANCE(1);
    assert_int_equal(STAT(address_resets), 1);
    assert_int_equal(T.user.ended, 1);
    assert_int_equal(tcp_test_drop_sent(), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_it_is_served_like_the_nodes_own),
        TCP_TEST(test_connections_are_reset_when_it_goes),
        TCP_TEST(test_pending_reply_precedes_the_reset),
        TCP_TEST(test_resets_wait_for_a_further_change),
        TCP_TEST(test_half_open_ones_too),
        TCP_TEST(test_others_stay),
        TCP_TEST(test_connections_to_it_end_when_it_comes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
