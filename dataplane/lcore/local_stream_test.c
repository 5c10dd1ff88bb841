/* Local streams over socket pairs. The test plays the clients, the control thread and the clock. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include "error_counts.h"
#include "kernel_socket.h"
#include "local_stream.h"
#include "metrics.h"
#include "session.h"
#include "upcalls.h"

#define CLIENTS_MAX (2 * LOCAL_CALLS_MAX + 1)
#define LARGE_BYTES ((size_t)4 << 20) /* more than a socket's send buffer */

struct client {
    struct local_socket socket;
    int fd; /* the client's end; -1: closed */
    bool released;
    uint64_t id;
    size_t queued, received; /* positions in the byte pattern */
};

static struct fixture {
    struct node node;
    struct worker worker;
    struct config *config;
    struct mailbox control;
    struct local_streams set;
    struct client clients[CLIENTS_MAX];
    unsigned client_count, woken;
} f;

static void on_wake(struct session *s)
{
    f.woken++;
}

static void on_released(struct mail *mail, void *control)
{
    struct client *c = container_from(mail, struct client, socket.released);
    assert_false(c->released);
    c->released = true;
    close(c->socket.fd);
}

/* Runs loop iterations until one does no work. Fails if the set never becomes idle. */
static void run(void)
{
    bool work = true;
    for (unsigned i = 0; work; i++) {
        assert_true(i < 1000);
        f.worker.now_us += LOCAL_POLL_MAX_US;
        session_reap(&f.worker);
        work = local_streams_receive(&f.set);
        work |= local_streams_send(&f.set);
        work |= local_streams_pending(&f.set);
        mailbox_run(&f.control, NULL, CLIENTS_MAX);
    }
}

static bool on_accept(void *worker, struct stream *s)
{
    return session_new(worker, s) != NULL;
}

static struct client *client_add(const char *name, const char *peer)
{
    int fds[2];
    struct client *c = &f.clients[f.client_count++];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    *c = (struct client){
        .socket = {.released.run = on_released, .control = &f.control, .fd = fds[0]},
        .fd = fds[1],
        .id = f.client_count};
    strcpy(c->socket.name, name);
    strcpy(c->socket.peer, peer);
    c->socket.loopback = strncmp(peer, "127.", 4) == 0;
    local_streams_add(&f.set, &c->socket, on_accept, &f.worker);
    return c;
}

static struct client *client_new(void)
{
    return client_add("/run/s", "");
}

static void client_send(struct client *c, const char *text)
{
    assert_int_equal(send(c->fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

static void client_close(struct client *c)
{
    close(c->fd);
    c->fd = -1;
}

static struct session *session_of(const struct client *c)
{
    return session_by_id(&f.worker, c->id);
}

static struct slice input_of(const struct client *c)
{
    struct stream *s = session_of(c)->stream;
    return s->ops->peek(s);
}

static void consume(const struct client *c, size_t len)
{
    struct stream *s = session_of(c)->stream;
    s->ops->consume(s, len);
}

static uint8_t pattern(size_t at)
{
    return (uint8_t)(at % 251);
}

/* Queues the next len bytes of the pattern, as copies and references in turn. */
static void reply(struct client *c, size_t len)
{
    static uint8_t bytes[4000];
    struct outbuf *out = &session_of(c)->stream->out;
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = pattern(i);
    for (size_t end = c->queued + len, n = 0; c->queued < end; n++) {
        size_t take = end - c->queued < 3000 ? end - c->queued : 3000;
        if (n % 2 == 0)
            outbuf_append(out, bytes + pattern(c->queued), take);
        else
            outbuf_append_ref(out, bytes + pattern(c->queued), take, NULL, NULL);
        c->queued += take;
    }
    session_flush(session_of(c));
}

/* Reads and checks what the socket holds. Returns the number of bytes. */
static size_t client_read(struct client *c)
{
    uint8_t bytes[65536];
    size_t before = c->received;
    ssize_t got;
    while ((got = recv(c->fd, bytes, sizeof(bytes), 0)) > 0) {
        for (ssize_t i = 0; i < got; i++) {
            if (bytes[i] != pattern(c->received++))
                fail_msg("wrong byte at offset %zu", c->received - 1);
        }
    }
    return c->received - before;
}

static void client_read_all(struct client *c)
{
    do
        run();
    while (client_read(c) > 0);
    assert_int_equal(c->received, c->queued);
}

static bool would_wake(void)
{
    return poll(&(struct pollfd){.fd = f.set.epoll_fd, .events = POLLIN}, 1, 0) > 0;
}

static int set_up(void **state)
{
    memset(&f, 0, sizeof(f));
    metrics_attach(0);
    upcalls.session_wake = on_wake;
    f.config = config_new();
    f.node.lcore_count = 1;
    f.worker.node = &f.node;
    f.worker.config = f.config;
    f.worker.now_us = 1000000;
    f.worker.sessions = session_list_new();
    f.worker.errors = calloc(1, sizeof(*f.worker.errors));
    assert_true(mailbox_init(&f.control));
    assert_true(local_streams_init(&f.set, &f.worker, epoll_create1(0)));
    return 0;
}

/* Also checks that every socket is released exactly once, whatever state the test has left. */
static int tear_down(void **state)
{
    local_streams_fini(&f.set);
    mailbox_run(&f.control, NULL, CLIENTS_MAX);
    for (unsigned i = 0; i < f.client_count; i++) {
        assert_true(f.clients[i].released);
        if (f.clients[i].fd >= 0)
            close(f.clients[i].fd);
    }
    session_reap(&f.worker);
    assert_int_equal(session_count(&f.worker), 0);
    session_list_free(f.worker.sessions);
    close(f.set.epoll_fd);
    free(f.worker.errors);
    mailbox_fini(&f.control);
    config_free(f.config);
    return 0;
}

static void expect_names(const struct client *c, const char *local, const char *peer)
{
    char name[STREAM_NAME_SIZE];
    const struct stream *s = session_of(c)->stream;
    s->ops->name_local(s, name);
    assert_string_equal(name, local);
    s->ops->name_peer(s, name);
    assert_string_equal(name, peer);
}

static void test_names_and_kinds(void **state)
{
    struct client *c = client_new(), *tcp = client_add("127.0.0.1:6379", "127.0.0.1:4711");
    assert_true(session_of(c)->flags & SESSION_UNIX);
    expect_names(c, "/run/s:0", "/run/s:0");
    assert_int_equal(session_of(tcp)->stream->kind, STREAM_LOOPBACK);
    struct client *remote = client_add("127.0.0.1:6379", "10.0.0.9:4711");
    assert_false(session_is_local(session_of(remote)));
    expect_names(tcp, "127.0.0.1:6379", "127.0.0.1:4711");
}

/* ---- input ---- */

static void test_input_is_read_once_the_previous_is_consumed(void **state)
{
    struct client *c = client_new();
    client_send(c, "hello");
    assert_true(would_wake());
    run();
    assert_int_equal(f.woken, 1);
    consume(c, 2);
    client_send(c, "again");
    run();
    assert_true(slice_equal(input_of(c), slice_str("llo")));
    assert_false(would_wake());
    consume(c, 3);
    assert_int_equal(input_of(c).len, 0);
    assert_true(local_streams_pending(&f.set));
    run();
    assert_int_equal(f.woken, 2);
    assert_true(slice_equal(input_of(c), slice_str("again")));
}

/* One event announces several buffers of input and the end of file. */
static void test_input_of_a_client_that_has_left_arrives_in_full(void **state)
{
    static uint8_t bytes[2 * LOCAL_READ_BYTES + 10];
    struct client *c = client_new();
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = pattern(i);
    assert_int_equal(send(c->fd, bytes, sizeof(bytes), 0), sizeof(bytes));
    client_close(c);
    for (size_t at = 0; at < sizeof(bytes);) {
        run();
        struct slice input = input_of(c);
        assert_in_range(input.len, 1, LOCAL_READ_BYTES);
        assert_memory_equal(input.data, bytes + at, input.len);
        assert_false(session_of(c)->flags & SESSION_EOF);
        at += input.len;
        consume(c, input.len);
    }
    run();
    assert_true(session_of(c)->flags & SESSION_EOF);
    assert_false(would_wake());
}

static void test_reading_into_the_users_memory(void **state)
{
    static uint8_t bytes[LOCAL_READ_BYTES + 10], got[100];
    struct client *c = client_new();
    struct stream *s = session_of(c)->stream;
    memcpy(bytes + LOCAL_READ_BYTES, "0123456789", 10);
    assert_int_equal(send(c->fd, bytes, sizeof(bytes), 0), sizeof(bytes));
    run();
    assert_int_equal(s->ops->read_into(s, got, 4), 0); /* it would overtake the buffered input */
    consume(c, LOCAL_READ_BYTES);
    assert_int_equal(s->ops->read_into(s, got, 4), 4);
    assert_true(local_streams_pending(&f.set));
    assert_int_equal(s->ops->read_into(s, got + 4, 50), 6);
    assert_memory_equal(got, "0123456789", 10);
    assert_false(local_streams_pending(&f.set));
    assert_int_equal(send(c->fd, bytes, LOCAL_READ_BYTES, 0), LOCAL_READ_BYTES);
    client_close(c);
    run();
    consume(c, LOCAL_READ_BYTES);
    assert_int_equal(s->ops->read_into(s, got, 4), 0);
    run();
    assert_true(session_of(c)->flags & SESSION_EOF);
}

static void test_a_large_argument_bypasses_the_buffer_after_a_pause(void **state)
{
    static uint8_t bytes[3 * LOCAL_SHORT_READ_BYTES], got[LOCAL_READ_BYTES];
    struct client *c = client_new();
    struct stream *s = session_of(c)->stream;
    assert_int_equal(s->ops->read_into(s, got, sizeof(got)), 0);
    assert_int_equal(send(c->fd, bytes, sizeof(bytes), 0), sizeof(bytes));
    run();
    assert_int_equal(input_of(c).len, LOCAL_SHORT_READ_BYTES);
    consume(c, LOCAL_SHORT_READ_BYTES);
    run(); /* without read_into() and without a new event, the rest is read as usual */
    assert_int_equal(input_of(c).len, 2 * LOCAL_SHORT_READ_BYTES);
}

static void test_buffers_are_reused_until_the_next_tick(void **state)
{
    static uint8_t bytes[9000];
    struct client *c = client_new();
    for (int i = 0; i < 3; i++) {
        assert_int_equal(send(c->fd, bytes, sizeof(bytes), 0), sizeof(bytes));
        run();
        assert_int_equal(f.set.spare_count, 0);
        consume(c, sizeof(bytes));
        assert_int_equal(f.set.spare_count, 1);
    }
    client_send(c, "a");
    run();
    consume(c, 1); /* its buffer is too small */
    assert_int_equal(f.set.spare_count, 1);
    local_streams_cron(&f.set);
    assert_int_equal(f.set.spare_count, 0);
}

static void test_half_close(void **state)
{
    struct client *c = client_new();
    client_send(c, "a");
    assert_int_equal(shutdown(c->fd, SHUT_WR), 0);
    run();
    consume(c, 1);
    run();
    assert_true(session_of(c)->flags & SESSION_EOF);
    reply(c, LARGE_BYTES);
    client_read_all(c);
    assert_false(c->released);
}

static void test_silent_clients_are_polled_rarely(void **state)
{
    struct client *c = client_new();
    f.worker.now_us += 1000000;
    uint64_t polled_us = f.worker.now_us;
    assert_false(local_streams_receive(&f.set));
    client_send(c, "a");
    f.worker.now_us += LOCAL_POLL_MAX_US - 1;
    assert_false(local_streams_receive(&f.set));
    assert_int_equal(local_streams_served_us(&f.set, f.worker.now_us), polled_us);
    f.worker.now_us++;
    assert_true(local_streams_receive(&f.set));
    assert_int_equal(local_streams_served_us(&f.set, f.worker.now_us), f.worker.now_us);
    consume(c, 1);
    client_send(c, "b");
    assert_true(local_streams_receive(&f.set));
}

static void test_a_sleep_replaces_a_poll(void **state)
{
    struct client *c = client_new();
    client_send(c, "a");
    f.set.sleep_follows = true;
    assert_false(local_streams_receive(&f.set));
    f.set.sleep_follows = false;
    assert_true(local_streams_receive(&f.set));
}

static void test_an_iteration_is_bounded_and_fair(void **state)
{
    uint64_t before_us = f.worker.now_us++;
    for (unsigned i = 0; i < CLIENTS_MAX; i++)
        client_send(client_new(), "a");
    f.worker.now_us++;
    assert_true(local_streams_receive(&f.set));
    assert_int_equal(f.woken, LOCAL_CALLS_MAX);
    assert_int_equal(local_streams_served_us(&f.set, f.worker.now_us), before_us + 1);
    consume(&f.clients[0], 1);
    client_send(&f.clients[0], "b");
    assert_true(local_streams_receive(&f.set));
    assert_true(local_streams_receive(&f.set));
    assert_int_equal(f.woken, CLIENTS_MAX);
    assert_int_equal(input_of(&f.clients[0]).len, 0);
    size_t received = 0;
    for (unsigned i = 0; i < CLIENTS_MAX; i++)
        reply(&f.clients[i], 1);
    assert_true(local_streams_send(&f.set));
    for (unsigned i = 0; i < CLIENTS_MAX; i++)
        received += client_read(&f.clients[i]);
    assert_int_equal(received, LOCAL_CALLS_MAX);
    assert_true(local_streams_pending(&f.set));
}

/* ---- output ---- */

/* The reply gate depends on this. */
static void test_replies_leave_only_in_the_send_stage(void **state)
{
    struct client *c = client_new(), *closed = client_new();
    reply(c, 10);
    reply(closed, 10);
    session_close(session_of(closed), true);
    session_reap(&f.worker);
    (void)local_streams_receive(&f.set);
    assert_int_equal(client_read(c) + client_read(closed), 0);
    assert_true(local_streams_send(&f.set));
    assert_int_equal(client_read(c) + client_read(closed), 20);
}

static void test_unread_replies_stay_in_the_queue(void **state)
{
    struct client *c = client_new();
    for (int i = 0; i < 2; i++) {
        reply(c, LARGE_BYTES);
        run();
        assert_in_range(session_of(c)->stream->out.len, 1, LARGE_BYTES - 1);
        assert_false(would_wake());
        assert_true(client_read(c) > 0);
        assert_true(would_wake());
        client_read_all(c);
    }
    reply(c, 10);
    run();
    assert_int_equal(client_read(c), 10);
    assert_false(would_wake());
}

/* ---- closing ---- */

static void test_closing_sends_the_rest(void **state)
{
    struct client *c = client_new();
    reply(c, LARGE_BYTES);
    session_close(session_of(c), true);
    run();
    assert_int_equal(session_count(&f.worker), 0);
    assert_false(c->released);
    client_send(c, "late");
    client_read_all(c);
    assert_true(c->released);
    assert_int_equal(f.woken, 0);
}

static void test_the_linger_time_counts_from_the_last_write(void **state)
{
    struct client *c = client_new();
    reply(c, LARGE_BYTES);
    session_close(session_of(c), true);
    run();
    for (int i = 0; i < 2; i++) {
        assert_true(client_read(c) > 0);
        run();
        f.worker.now_us += LOCAL_LINGER_US * 3 / 4;
        local_streams_cron(&f.set);
        assert_int_equal(f.set.count, 1);
    }
    f.worker.now_us += LOCAL_LINGER_US / 2;
    local_streams_cron(&f.set);
    run();
    assert_true(c->released);
}

static void test_a_closed_stream_waits_longer_with_nic_kernel(void **state)
{
    struct client *c = client_new();
    f.config->kernel_sockets = true;
    reply(c, LARGE_BYTES);
    session_close(session_of(c), true);
    run();
    for (int i = 1; i <= 2; i++) {
        f.worker.now_us += 40000000;
        local_streams_cron(&f.set);
        run();
        assert_int_equal(c->released, i == 2);
    }
}

static void test_aborting_drops_input_and_output(void **state)
{
    struct client *c = client_new();
    client_send(c, "unread");
    run();
    client_send(c, "more");
    reply(c, 10);
    session_close(session_of(c), false);
    run();
    assert_true(c->released);
    assert_int_equal(client_read(c), 0);
    assert_false(would_wake());
}

static void test_a_client_that_leaves_with_replies_outstanding(void **state)
{
    struct client *c = client_new(), *closed = client_new();
    client_send(c, "unread");
    reply(c, LARGE_BYTES);
    reply(closed, LARGE_BYTES);
    session_close(session_of(closed), true);
    run();
    client_close(c);
    client_close(closed);
    run();
    assert_true(c->released && closed->released);
    assert_int_equal(session_count(&f.worker), 0);
}

static void test_refused_at_maxclients(void **state)
{
    char text[64] = "";
    f.config->maxclients = 1;
    struct client *first = client_new(), *second = client_new();
    run();
    assert_true(second->released && !first->released);
    assert_true(recv(second->fd, text, sizeof(text) - 1, 0) > 0);
    assert_string_equal(text, "-ERR max number of clients reached\r\n");
}

static void test_released_if_epoll_refuses_the_socket(void **state)
{
    int epoll_fd = f.set.epoll_fd;
    f.set.epoll_fd = -1;
    struct client *c = client_new();
    f.set.epoll_fd = epoll_fd;
    run();
    assert_true(c->released);
    assert_int_equal(session_count(&f.worker), 0);
}

static void test_the_lcore_stops_with_a_closed_stream(void **state)
{
    struct client *c = client_new();
    reply(c, LARGE_BYTES);
    session_close(session_of(c), true);
    run();
    assert_false(c->released);
}

static void test_a_short_tail_is_written_with_the_reply(void **state)
{
    static const uint8_t value[LOCAL_BYTES_MAX];
    const int buffer_bytes = 2 * LOCAL_BYTES_MAX;
    struct client *c = client_new();
    assert_int_equal(
        setsockopt(c->socket.fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(buffer_bytes)), 0);
    struct outbuf *out = &session_of(c)->stream->out;
    outbuf_append_ref(out, value, sizeof(value), NULL, NULL);
    outbuf_append(out, "\r\n", 2);
    session_flush(session_of(c));
    assert_true(local_streams_send(&f.set));
    assert_int_equal(out->len, 0);
}

/* ---- outgoing connections ---- */

static void on_progress(struct stream *s)
{
}

static void on_ended_abort(struct stream *s, enum stream_end why)
{
    f.woken++;
    s->ops->abort(s);
}

/* Connects to a listener of the test, and returns the accepted end in *peer. */
static struct stream *outgoing_new(int *peer)
{
    static const struct stream_user_ops ops = {
        .connected = on_progress, .drained = on_progress, .ended = on_ended_abort};
    struct sockaddr_in at = {0};
    int listener = kernel_socket_listen("127.0.0.1", 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &(socklen_t){sizeof(at)}), 0);
    struct ip_addr address = ip_addr_from4(at.sin_addr.s_addr);
    struct stream *s = local_streams_connect(&f.set, &address, ntohs(at.sin_port));
    assert_non_null(s);
    s->user_ops = &ops;
    assert_int_equal(poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, -1), 1);
    *peer = accept(listener, NULL, NULL);
    close(listener);
    run();
    return s;
}

static void test_the_backlog_of_replication_stays_visible(void **state)
{
    static uint8_t bytes[LARGE_BYTES];
    int peer, received = 0;
    struct stream *s = outgoing_new(&peer);
    assert_true(stream_classify(s, TRAFFIC_REPLICATION));
    outbuf_append_ref(&s->out, bytes, sizeof(bytes), NULL, NULL);
    s->ops->kick(s);
    run();
    assert_int_equal(ioctl(peer, FIONREAD, &received), 0);
    assert_in_range(sizeof(bytes) - s->out.len, 1, (size_t)received + 3 * LOCAL_BYTES_MAX);
    s->ops->abort(s);
    close(peer);
}

static void test_aborting_discards_what_the_kernel_has_not_sent(void **state)
{
    static uint8_t bytes[LARGE_BYTES];
    int peer;
    struct stream *s = outgoing_new(&peer);
    outbuf_append_ref(&s->out, bytes, sizeof(bytes), NULL, NULL);
    s->ops->kick(s);
    run();
    size_t written = sizeof(bytes) - s->out.len, received = 0;
    s->ops->abort(s);
    ssize_t got;
    while ((got = recv(peer, bytes, sizeof(bytes), 0)) > 0)
        received += (size_t)got;
    assert_true(got < 0 && errno == ECONNRESET);
    assert_true(received < written);
    close(peer);
}

static void test_the_user_may_abort_inside_ended(void **state)
{
    int peer;
    (void)outgoing_new(&peer);
    kernel_socket_reset_on_close(peer, true);
    close(peer);
    assert_int_equal(poll(&(struct pollfd){.fd = f.set.epoll_fd, .events = POLLIN}, 1, -1), 1);
    run();
    assert_int_equal(f.woken, 1);
    assert_int_equal(f.set.count, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_names_and_kinds),
        TEST(test_input_is_read_once_the_previous_is_consumed),
        TEST(test_input_of_a_client_that_has_left_arrives_in_full),
        TEST(test_reading_into_the_users_memory),
        TEST(test_a_large_argument_bypasses_the_buffer_after_a_pause),
        TEST(test_buffers_are_reused_until_the_next_tick),
        TEST(test_half_close),
        TEST(test_silent_clients_are_polled_rarely),
        TEST(test_a_sleep_replaces_a_poll),
        TEST(test_an_iteration_is_bounded_and_fair),
        TEST(test_replies_leave_only_in_the_send_stage),
        TEST(test_a_short_tail_is_written_with_the_reply),
        TEST(test_unread_replies_stay_in_the_queue),
        TEST(test_closing_sends_the_rest),
        TEST(test_the_linger_time_counts_from_the_last_write),
        TEST(test_a_closed_stream_waits_longer_with_nic_kernel),
        TEST(test_aborting_drops_input_and_output),
        TEST(test_a_client_that_leaves_with_replies_outstanding),
        TEST(test_refused_at_maxclients),
        TEST(test_released_if_epoll_refuses_the_socket),
        TEST(test_the_lcore_stops_with_a_closed_stream),
        TEST(test_the_backlog_of_replication_stays_visible),
        TEST(test_aborting_discards_what_the_kernel_has_not_sent),
        TEST(test_the_user_may_abort_inside_ended),
    };
    return cmocka_run_group_tests_name("local_stream", tests, NULL, NULL);
}
