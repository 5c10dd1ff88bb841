/* TAP ports against the kernel, in a network namespace of the test's own. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <rte_mbuf.h>
#include "capture_hook.h"
#include "check.h"
#include "port_open.h"
#include "port_probe.h"
#include "port_tap.h"
#include "test_eal.h"
#include "test_netns.h"

#define WAIT_MS 5000

static struct eal *eal;

static struct port *port_new(const char *nic, uint16_t mtu)
{
    char err[PORT_ERROR_SIZE] = "";
    struct port_options options = {.nic = nic, .fault = "", .mac = "", .mtu = mtu};
    struct port *port = port_open(&options, eal, err);
    if (port == NULL)
        print_error("%s\n", err);
    assert_non_null(port);
    return port;
}

/* Any frame that is ours, within WAIT_MS; the kernel sends some of its own. */
static struct rte_mbuf *receive(struct port_queue *q)
{
    for (int i = 0; i < WAIT_MS; i++) {
        struct rte_mbuf *got;
        while (q->rx(q, &got, 1) == 1) {
            const uint8_t *bytes = rte_pktmbuf_mtod(got, const uint8_t *);
            if (rte_pktmbuf_data_len(got) >= 14 && bytes[12] == 0x88 && bytes[13] == 0xb5)
                return got;
            if (rte_pktmbuf_data_len(got) >= 54 && bytes[12] == 0x08 && bytes[23] == 6)
                return got;
            if (rte_pktmbuf_data_len(got) >= 74 && bytes[12] == 0x86 && bytes[20] == 6)
                return got;
            rte_pktmbuf_free(got);
        }
        usleep(1000);
    }
    return NULL;
}

static void experiment(uint8_t *frame, size_t len, const uint8_t *to, uint8_t fill)
{
    memset(frame, fill, len);
    memcpy(frame, to, 6);
    memset(frame + 6, 0x0a, 6);
    frame[12] = 0x88;
    frame[13] = 0xb5;
}

static bool readable(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    return poll(&p, 1, 0) == 1;
}

static void drain(struct port_queue *q)
{
    struct rte_mbuf *got;
    while (q->rx(q, &got, 1) == 1)
        rte_pktmbuf_free(got);
}

static void test_receive_and_wake(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    struct port *port = port_new("tap:swt0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    uint8_t frame[1514];
    int raw = test_raw_open("swt0");
    assert_string_equal(q->info->name, "tap:swt0");
    assert_string_equal(q->info->driver, "net_tap");
    assert_false(q->info->caps & (PORT_RX_HASH | PORT_RX_STEERED | PORT_TX_CHECKSUM));
    assert_true(q->link_up);
    assert_true(q->wake_arm(q));
    drain(q);
    assert_false(readable(q->wake_fd));
    experiment(frame, sizeof(frame), q->info->mac, 0x5a);
    test_raw_send(raw, frame, sizeof(frame));
    struct pollfd p = {.fd = q->wake_fd, .events = POLLIN};
    assert_int_equal(poll(&p, 1, WAIT_MS), 1);
    q->wake_disarm(q);
    struct rte_mbuf *got = receive(q);
    assert_non_null(got);
    assert_int_equal(rte_pktmbuf_pkt_len(got), sizeof(frame));
    assert_memory_equal(rte_pktmbuf_mtod(got, void *), frame, sizeof(frame));
    assert_ptr_equal(got->pool, q->pool);
    rte_pktmbuf_free(got);
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), baseline);
}

static void send_one(struct port_queue *q, const struct test_frame *options)
{
    struct rte_mbuf *frame = test_frame_new(options);
    assert_int_equal(q->tx(q, &frame, 1), 1);
    q->tx_flush(q);
}

/* What the kernel sees has right checksums, whatever the segments; frames are cut where it says so.
 */
static void test_send(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    struct port *port = port_new("tap:swt0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    static uint8_t buf[70000];
    int raw = test_raw_open("swt0");
    for (int ip6 = 0; ip6 < 2; ip6++) {
        struct test_frame options = {.pool = q->pool,
                                     .ip6 = ip6,
                                     .payload_len = 1001,
                                     .cuts = {101, 333, 1, 55},
                                     .from = q->info->mac};
        send_one(q, &options);
        size_t len = test_raw_receive(raw, buf, sizeof(buf), WAIT_MS);
        assert_true(len > 1001);
        struct rte_mbuf *copy = rte_pktmbuf_alloc(q->pool);
        memcpy(rte_pktmbuf_append(copy, (uint16_t)len), buf, len);
        assert_true(test_frame_valid(copy));
        rte_pktmbuf_free(copy);
    }
    struct port_stats stats;
    assert_true(port_stats_get(port, &stats));
    assert_int_equal(stats.tx_packets, 2);
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), baseline);
}

static void test_cut_on_the_way(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    struct port *port = port_new("tap:swt0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    static uint8_t buf[70000];
    int raw = test_raw_open("swt0");
    for (int ip6 = 0; ip6 < 2; ip6++) {
        struct test_frame options = {.pool = q->pool, .ip6 = ip6, .payload_len = 20000};
        struct rte_mbuf *frame = test_frame_new(&options);
        frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
        frame->tso_segsz = 1400;
        assert_int_equal(q->tx(q, &frame, 1), 1);
        for (int i = 0; i < 15; i++)
            assert_true(test_raw_receive(raw, buf, sizeof(buf), WAIT_MS) > 0);
    }
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), baseline);
}

static void test_jumbo(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    struct port *port = port_new("tap:swt0", 9000);
    struct port_queue *q = port_queue_get(port, 0);
    static uint8_t frame[9014];
    static uint8_t buf[10000];
    int raw = test_raw_open("swt0");
    assert_int_equal(q->info->mtu, 9000);
    assert_true(q->info->caps & PORT_RX_SCATTER);
    experiment(frame, sizeof(frame), q->info->mac, 0x33);
    test_raw_send(raw, frame, sizeof(frame));
    struct rte_mbuf *got = receive(q);
    assert_non_null(got);
    assert_int_equal(rte_pktmbuf_pkt_len(got), sizeof(frame));
    assert_true(got->nb_segs > 1);
    uint8_t *bytes = test_frame_bytes(got);
    assert_memory_equal(bytes, frame, sizeof(frame));
    free(bytes);
    rte_pktmbuf_free(got);
    struct test_frame options = {.pool = q->pool, .payload_len = 8960};
    send_one(q, &options);
    assert_int_equal(test_raw_receive(raw, buf, sizeof(buf), WAIT_MS), 9014);
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), baseline);
}

/* On a bridge the interface's own MAC is the bridge's, ours is not; unicast passes. */
static void test_node_to_node(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    struct port *port[2] = {port_new("tap:swt0", 1500), port_new("tap:swt1", 1500)};
    struct port_queue *q[2] = {port_queue_get(port[0], 0), port_queue_get(port[1], 0)};
    uint8_t netdev[6];
    test_run("ip link add swbr type bridge && ip link set swbr up");
    test_run("ip link set swt0 master swbr && ip link set swt1 master swbr");
    assert_memory_not_equal(q[0]->info->mac, q[1]->info->mac, 6);
    for (int i = 0; i < 2; i++) {
        test_mac_of(i == 0 ? "swt0" : "swt1", netdev);
        assert_memory_not_equal(q[i]->info->mac, netdev, 6);
        assert_int_equal(q[i]->info->mac[0] & 3, 2);
    }
    /* There, and back to an address that the bridge has learned. */
    for (int from = 0; from < 2; from++) {
        struct test_frame options = {.pool = q[from]->pool,
                                     .payload_len = 100,
                                     .from = q[from]->info->mac,
                                     .to = q[!from]->info->mac};
        send_one(q[from], &options);
        struct rte_mbuf *got = receive(q[!from]);
        assert_non_null(got);
        assert_true(test_frame_valid(got));
        rte_pktmbuf_free(got);
    }
    port_close(port[0]);
    port_close(port[1]);
    test_run("ip link del swbr");
    assert_int_equal(eal_buffers_used(eal), baseline);
}

#define LARGE_BYTES 60000
#define LARGE_MSS 1400

static struct port *port_large(const char *nic, const char *fault, uint16_t vlan)
{
    char err[PORT_ERROR_SIZE] = "";
    struct port_options options = {
        .nic = nic, .fault = fault, .mac = "", .mtu = 1500, .vlan = vlan, .large_segments = true};
    struct port *port = port_open(&options, eal, err);
    assert_string_equal(err, "");
    return port;
}

/* Sends one large segment and checks its payload at the receiver. Returns the number of frames
 * that arrived. With summed, each must have complete checksums. */
static int large_pass(struct port *from, struct port *to, bool ip6, bool summed)
{
    struct port_queue *tx = port_queue_get(from, 0), *rx = port_queue_get(to, 0);
    const uint32_t headers = ip6 ? 74 : 54;
    struct test_frame options = {.pool = tx->pool,
                                 .ip6 = ip6,
                                 .payload_len = LARGE_BYTES,
                                 .from = tx->info->mac,
                                 .to = rx->info->mac};
    struct rte_mbuf *frame = test_frame_new(&options);
    uint8_t *sent = test_frame_bytes(frame);
    int frames = 0;
    frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
    frame->tso_segsz = LARGE_MSS;
    assert_int_equal(tx->tx(tx, &frame, 1), 1);
    for (uint32_t at = 0; at < LARGE_BYTES; frames++) {
        struct rte_mbuf *got = receive(rx);
        assert_non_null(got);
        uint8_t *bytes = test_frame_bytes(got);
        uint32_t len = got->pkt_len - headers;
        assert_in_range(len, 1, LARGE_BYTES - at);
        assert_memory_equal(bytes + headers, sent + headers + at, len);
        assert_false(got->ol_flags & RTE_MBUF_F_RX_VLAN);
        if (summed)
            assert_true(test_frame_valid(got));
        else
            assert_int_equal(got->ol_flags & RTE_MBUF_F_RX_L4_CKSUM_MASK,
                             RTE_MBUF_F_RX_L4_CKSUM_NONE);
        at += len;
        free(bytes);
        rte_pktmbuf_free(got);
    }
    free(sent);
    return frames;
}

static void bridge_make(void)
{
    test_run("ip link add swbr type bridge && ip link set swbr up");
    test_run("ip link set swt0 master swbr && ip link set swt1 master swbr");
}

static void bridge_end(struct port *a, struct port *b)
{
    port_close(a);
    port_close(b);
    test_run("ip link del swbr");
    assert_int_equal(eal_buffers_used(eal), 0);
}

enum { WIRE_FRAMES = (LARGE_BYTES + LARGE_MSS - 1) / LARGE_MSS };

static void test_large_segments_cross_a_bridge(void **state)
{
    struct port *a = port_large("tap:swt0", "", 0), *b = port_large("tap:swt1", "", 0);
    const uint32_t caps = PORT_TX_CHECKSUM | PORT_TX_TSO | PORT_RX_SCATTER;
    struct port_stats stats;
    bridge_make();
    assert_int_equal(port_info_get(a)->caps & caps, caps);
    for (int ip6 = 0; ip6 < 2; ip6++)
        assert_int_equal(large_pass(a, b, ip6, false), 1);
    assert_true(port_stats_get(b, &stats));
    assert_true(stats.rx_packets >= 2 && stats.rx_bytes > 2 * LARGE_BYTES);
    /* While b captures, it has wire frames in both directions. */
    struct capture_hook *hook = port_capture_hook(b, 0);
    hook->follow(hook->follow_arg, true);
    assert_int_equal(large_pass(a, b, false, true), WIRE_FRAMES);
    assert_int_equal(large_pass(b, a, false, true), WIRE_FRAMES);
    hook->follow(hook->follow_arg, false);
    assert_int_equal(large_pass(a, b, false, false), 1);
    assert_int_equal(large_pass(b, a, false, false), 1);
    bridge_end(a, b);
}

/* Frames that are kept, even beyond the port's end, stay intact and do not stop the port. */
static void test_more_large_segments_are_held_than_there_are_buffers(void **state)
{
    enum { HELD = TAP_RX_BUFFERS + 3 };
    struct port *a = port_large("tap:swt0", "", 0), *b = port_large("tap:swt1", "", 0);
    struct port_queue *tx = port_queue_get(a, 0), *rx = port_queue_get(b, 0);
    struct rte_mbuf *held[HELD];
    bridge_make();
    for (int i = 0; i < HELD; i++) {
        struct test_frame options = {.pool = tx->pool,
                                     .payload_len = LARGE_BYTES,
                                     .fill = (uint8_t)i,
                                     .from = tx->info->mac,
                                     .to = rx->info->mac};
        struct rte_mbuf *frame = test_frame_new(&options);
        frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
        frame->tso_segsz = LARGE_MSS;
        assert_int_equal(tx->tx(tx, &frame, 1), 1);
        assert_non_null(held[i] = receive(rx));
        assert_int_equal(held[i]->nb_segs == 1, i < TAP_RX_BUFFERS - 1);
    }
    port_close(b);
    for (int i = 0; i < HELD; i++) {
        uint8_t *bytes = test_frame_bytes(held[i]);
        assert_int_equal(held[i]->pkt_len, 54 + LARGE_BYTES);
        for (int at = 0; at < LARGE_BYTES; at++)
            assert_int_equal(bytes[54 + at], (uint8_t)(i + at * 7));
        free(bytes);
        rte_pktmbuf_free(held[i]);
    }
    bridge_end(a, NULL);
}

/* Frames on their way to a second thread, which checks and frees them like a flow's owner. */
struct handover {
    int pipe[2];
    unsigned frames, damaged;
};

static void *handover_run(void *arg)
{
    struct handover *h = arg;
    struct rte_mbuf *frame;
    while (read(h->pipe[0], &frame, sizeof(frame)) == sizeof(frame)) {
        if (h->frames % 64 == 0)
            usleep(2000); /* lets the queue run out of buffers */
        uint8_t *bytes = test_frame_bytes(frame);
        for (unsigned at = 0; at < LARGE_BYTES; at += 61)
            h->damaged += bytes[54 + at] != (uint8_t)(h->frames + at * 7);
        free(bytes);
        rte_pktmbuf_free(frame);
        __atomic_store_n(&h->frames, h->frames + 1, __ATOMIC_RELAXED);
    }
    return NULL;
}

/* A buffer must not be reused while the other thread reads it. The port closes during the last
 * frames, so that either thread may drop the last reference. */
static void test_another_thread_frees_large_segments(void **state)
{
    enum { FRAMES = 1000, AHEAD = TAP_RX_BUFFERS + 8 };
    struct port *a = port_large("tap:swt0", "", 0), *b = port_large("tap:swt1", "", 0);
    struct port_queue *tx = port_queue_get(a, 0), *rx = port_queue_get(b, 0);
    static struct handover h;
    pthread_t thread;
    unsigned external = 0;
    bridge_make();
    assert_int_equal(pipe(h.pipe), 0);
    assert_int_equal(pthread_create(&thread, NULL, handover_run, &h), 0);
    for (unsigned i = 0; i < FRAMES; i++) {
        while (i - __atomic_load_n(&h.frames, __ATOMIC_RELAXED) > AHEAD)
            sched_yield();
        struct test_frame options = {.pool = tx->pool,
                                     .payload_len = LARGE_BYTES,
                                     .fill = (uint8_t)i,
                                     .from = tx->info->mac,
                                     .to = rx->info->mac};
        struct rte_mbuf *frame = test_frame_new(&options);
        frame->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
        frame->tso_segsz = LARGE_MSS;
        assert_int_equal(tx->tx(tx, &frame, 1), 1);
        assert_non_null(frame = receive(rx));
        external += RTE_MBUF_HAS_EXTBUF(frame) != 0;
        assert_int_equal(write(h.pipe[1], &frame, sizeof(frame)), sizeof(frame));
    }
    port_close(b);
    close(h.pipe[1]);
    assert_int_equal(pthread_join(thread, NULL), 0);
    close(h.pipe[0]);
    assert_int_equal(h.frames, FRAMES);
    assert_int_equal(h.damaged, 0);
    assert_true(external > TAP_RX_BUFFERS); /* freed buffers were reused */
    bridge_end(a, NULL);
}

/* The kernel segments for a receiver without offloads, starting from the sender's partial checksum.
 */
static void test_a_port_with_faults_has_wire_frames(void **state)
{
    for (uint16_t vlan = 0; vlan <= 100; vlan += 100) {
        struct port *a = port_large("tap:swt0", "", vlan);
        struct port *b = port_large("tap:swt1", "delay=1ms", vlan);
        bridge_make();
        assert_false(port_info_get(b)->caps & (PORT_TX_TSO | PORT_TX_GSO | PORT_TX_CHECKSUM));
        for (int ip6 = 0; ip6 < 2; ip6++)
            assert_int_equal(large_pass(a, b, ip6, true), WIRE_FRAMES);
        bridge_end(a, b);
    }
}

/* A secondary process sees only frames that pass through the driver. */
static void test_capture_secondary_has_wire_frames(void **state)
{
    struct port *a = port_large("tap:swt0", "", 0);
    eal->capture_secondary = true;
    struct port *b = port_large("tap:swt1", "", 0);
    eal->capture_secondary = false;
    bridge_make();
    assert_false(port_info_get(b)->caps & (PORT_TX_TSO | PORT_TX_CHECKSUM));
    assert_int_equal(large_pass(a, b, false, true), WIRE_FRAMES);
    assert_int_equal(large_pass(b, a, false, true), WIRE_FRAMES);
    bridge_end(a, b);
}

static bool kernel_sends_large(const char *interface)
{
    struct ethtool_value tso = {.cmd = ETHTOOL_GTSO};
    struct ifreq request = {.ifr_data = (char *)&tso};
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", interface);
    assert_int_equal(ioctl(fd, SIOCETHTOOL, &request), 0);
    close(fd);
    return tso.data != 0;
}

static void test_a_persistent_interface_is_left_without_offloads(void **state)
{
    test_run("ip tuntap add swt0 mode tap multi_queue");
    struct port *port = port_large("tap:swt0", "", 0);
    assert_true(kernel_sends_large("swt0"));
    port_close(port);
    assert_false(kernel_sends_large("swt0"));
    test_run("ip link del swt0");
}

static void test_frames_wait_while_the_pool_is_empty(void **state)
{
    static struct rte_mbuf *held[2048];
    struct port *port = port_large("tap:swt0", "", 0);
    struct port_queue *q = port_queue_get(port, 0);
    struct port_stats stats;
    struct rte_mbuf *got;
    uint8_t frame[100];
    unsigned count = 0;
    int raw = test_raw_open("swt0");
    while ((held[count] = rte_pktmbuf_alloc(q->pool)) != NULL)
        count++;
    experiment(frame, sizeof(frame), q->info->mac, 7);
    test_raw_send(raw, frame, sizeof(frame)); /* takes the buffer that the queue keeps ready */
    assert_int_equal(q->rx(q, &held[count++], 1), 1);
    test_raw_send(raw, frame, sizeof(frame));
    assert_int_equal(q->rx(q, &got, 1), 0);
    assert_true(port_stats_get(port, &stats));
    assert_int_equal(stats.rx_no_buffer, 1);
    rte_pktmbuf_free_bulk(held, count);
    assert_non_null(got = receive(q));
    assert_memory_equal(rte_pktmbuf_mtod(got, void *), frame, sizeof(frame));
    rte_pktmbuf_free(got);
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), 0);
}

static void test_link(void **state)
{
    struct port *port = port_new("tap:swt0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    assert_true(q->link_up);
    test_run("ip link set swt0 down");
    port_poll(port);
    assert_false(q->link_up);
    /* Frames are lost, as on an unplugged cable; nothing blocks. */
    struct test_frame options = {.pool = q->pool, .payload_len = 100};
    send_one(q, &options);
    test_run("ip link set swt0 up");
    port_poll(port);
    assert_true(q->link_up);
    int raw = test_raw_open("swt0");
    uint8_t buf[2000];
    send_one(q, &options);
    assert_int_equal(test_raw_receive(raw, buf, sizeof(buf), WAIT_MS), 154);
    close(raw);
    port_close(port);
}

static void test_errors(void **state)
{
    char err[PORT_ERROR_SIZE];
    struct port_options options = {.nic = "tap:swt0", .fault = "", .mac = "", .mtu = 1500};
    test_run("ip link add swt0 type bridge");
    assert_null(port_open(&options, eal, err));
    assert_non_null(strstr(err, "nic tap:swt0: an interface of this name exists"));
    test_run("ip link del swt0");
    test_run("ip link add swt0 up type veth peer name swt1 && ip link set swt1 up");
    assert_null(port_open(&options, eal, err));
    assert_non_null(strstr(err, "nic tap:swt0: an interface of this name exists"));
    test_run("ip link del swt0");
    /* A TAP that somebody made to keep, and that nobody uses. */
    test_run("ip tuntap add swt0 mode tap multi_queue && ip link set swt0 up");
    port_close(port_new("tap:swt0", 1500));
    test_run("ip link del swt0");
    struct port *port = port_new("tap:swt0", 1500);
    assert_null(port_open(&options, eal, err));
    assert_non_null(strstr(err, "nic tap:swt0: another process uses this interface"));
    port_close(port);
    options.mac = "01:02:03:04:05:06";
    assert_null(port_open(&options, eal, err));
    assert_non_null(strstr(err, "mac \"01:02:03:04:05:06\""));
    options.mac = "02:02:03:04:05:06";
    port = port_open(&options, eal, err);
    assert_non_null(port);
    assert_memory_equal(port_info_get(port)->mac, "\2\2\3\4\5\6", 6);
    port_close(port);
}

/* As a killed node has its interface until its memory is gone. */
static void test_an_interface_for_a_moment_more(void **state)
{
    struct port *port = port_new("tap:swt0", 1500);
    struct port_spec spec = {.kind = PORT_KIND_TAP, .target = "swt0"};
    pid_t dying = fork();
    if (dying == 0) {
        usleep(200000);
        _exit(0);
    }
    port_close(port);
    port_await(&spec);
    port_close(port_new("tap:swt0", 1500));
    CHECK(waitpid(dying, NULL, 0) == dying);
}

/* The wrapper around a real port: what it loses the kernel never sees. */
static void test_faults(void **state)
{
    char err[PORT_ERROR_SIZE];
    struct port_options options = {.nic = "tap:swt0", .fault = "loss=1", .mac = "", .mtu = 1500};
    assert_null(port_open(&options, eal, err));
    assert_non_null(strstr(err, "nic-fault: at \"loss=1\""));
    options.fault = "loss=100%";
    struct port *port = port_open(&options, eal, err);
    struct port_queue *q = port_queue_get(port, 0);
    int raw = test_raw_open("swt0");
    uint8_t buf[2000];
    struct test_frame frame = {.pool = q->pool, .payload_len = 100};
    send_one(q, &frame);
    assert_int_equal(test_raw_receive(raw, buf, sizeof(buf), 50), 0);
    close(raw);
    port_close(port);
    assert_int_equal(eal_buffers_used(eal), 0);
}

static void test_report(void **state)
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    struct port *port = port_new("tap:swt0", 1500);
    report_write(port, eal, out);
    fclose(out);
    print_message("%s", text);
    assert_non_null(strstr(text, "port tap:swt0: driver net_tap, MAC 02:"));
    assert_non_null(strstr(text, "link up"));
    assert_non_null(strstr(text, "checksums in software"));
    assert_non_null(strstr(text, "no hugepages"));
    assert_non_null(strstr(text, "2047 buffers of 2048 bytes"));
    assert_non_null(strstr(text, "lcores: 1 in total; lcore 0 on CPU "));
    free(text);
    port_close(port);
}

static int setup(void **state)
{
    eal = test_eal(1, 2047);
    return 0;
}

static int echo_child(void)
{
    struct rlimit few = {.rlim_cur = 8, .rlim_max = 8};
    setrlimit(RLIMIT_SIGPENDING, &few);
    eal = test_eal(1, 2047);
    struct port_options options = {.nic = "tap:swt0", .fault = "", .mac = "", .mtu = 1500};
    char err[PORT_ERROR_SIZE];
    struct port *port = port_open(&options, eal, err);
    CHECK(port != NULL);
    struct port_queue *q = port_queue_get(port, 0);
    for (;;) {
        struct rte_mbuf *got;
        if (q->rx(q, &got, 1) == 0) {
            usleep(100);
            continue;
        }
        if (q->tx(q, &got, 1) == 0)
            rte_pktmbuf_free(got);
    }
}

/* A paused process must not die of the signals that frames would raise. */
static void test_pause_flood_resume(void)
{
    uint8_t frame[64];
    uint8_t buf[2000];
    pid_t child = fork();
    if (child == 0)
        exit(echo_child());
    int raw;
    while (system("ip -br link show swt0 2>/dev/null | grep -q LOWER_UP") != 0)
        usleep(20000);
    raw = test_raw_open("swt0");
    experiment(frame, sizeof(frame), (const uint8_t *)"\2\0\0\0\0\1", 1);
    CHECK(kill(child, SIGSTOP) == 0);
    for (int i = 0; i < 5000; i++)
        if (write(raw, frame, sizeof(frame)) < 0)
            continue; /* the queue is full: dropped */
    CHECK(kill(child, SIGCONT) == 0);
    frame[20] = 99;
    for (int tries = 0; tries < 50; tries++) {
        (void)!write(raw, frame, sizeof(frame));
        if (test_raw_receive(raw, buf, sizeof(buf), 100) > 0 && buf[20] == 99)
            break;
        while (buf[20] != 99 && test_raw_receive(raw, buf, sizeof(buf), 100) > 0)
            continue;
        if (buf[20] == 99)
            break;
    }
    CHECK(buf[20] == 99);
    CHECK(waitpid(child, NULL, WNOHANG) == 0);
    CHECK(kill(child, SIGKILL) == 0);
    CHECK(waitpid(child, NULL, 0) == child);
    close(raw);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_receive_and_wake),
        cmocka_unit_test(test_send),
        cmocka_unit_test(test_cut_on_the_way),
        cmocka_unit_test(test_jumbo),
        cmocka_unit_test(test_node_to_node),
        cmocka_unit_test(test_large_segments_cross_a_bridge),
        cmocka_unit_test(test_more_large_segments_are_held_than_there_are_buffers),
        cmocka_unit_test(test_another_thread_frees_large_segments),
        cmocka_unit_test(test_a_port_with_faults_has_wire_frames),
        cmocka_unit_test(test_capture_secondary_has_wire_frames),
        cmocka_unit_test(test_a_persistent_interface_is_left_without_offloads),
        cmocka_unit_test(test_frames_wait_while_the_pool_is_empty),
        cmocka_unit_test(test_link),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_faults),
        cmocka_unit_test(test_report),
        cmocka_unit_test(test_an_interface_for_a_moment_more),
    };
    test_netns_enter();
    test_pause_flood_resume();
    return cmocka_run_group_tests(tests, setup, NULL);
}
