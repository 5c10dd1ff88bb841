/* af_packet and af_xdp over a veth pair, and two memif ports, in a network namespace of the test's
 * own. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <linux/capability.h>
#include <poll.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <rte_cycles.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "check.h"
#include "log.h"
#include "port_open.h"
#include "test_eal.h"
#include "test_netns.h"

#define WAIT_MS 5000

static struct eal *eal;

static struct port *port_try(const char *nic, const char *mac, uint16_t mtu, char *err)
{
    struct port_options options = {.nic = nic, .fault = "", .mac = mac, .mtu = mtu};
    return port_open(&options, eal, err);
}

static struct port *port_new(const char *nic, uint16_t mtu)
{
    char err[PORT_ERROR_SIZE] = "";
    struct port *port = port_try(nic, "", mtu, err);
    if (port == NULL)
        print_error("%s\n", err);
    assert_non_null(port);
    return port;
}

static bool is_experiment(const struct rte_mbuf *frame)
{
    const uint8_t *bytes = rte_pktmbuf_mtod(frame, const uint8_t *);
    return rte_pktmbuf_data_len(frame) >= 14 && bytes[12] == 0x88 && bytes[13] == 0xb5;
}

static struct rte_mbuf *receive(struct port_queue *q)
{
    for (int i = 0; i < WAIT_MS; i++) {
        struct rte_mbuf *got;
        while (q->rx(q, &got, 1) == 1) {
            if (is_experiment(got))
                return got;
            rte_pktmbuf_free(got);
        }
        usleep(1000);
    }
    return NULL;
}

static void veth_up(void)
{
    test_run("ip link add swv0 type veth peer name swv1");
    test_run("ip link set swv0 up && ip link set swv1 up");
}

static void veth_down(void)
{
    test_run("ip link del swv0");
}

static void frame_in(struct port_queue *q, int raw, const uint8_t *to, uint16_t len)
{
    static uint8_t frame[16000];
    for (uint16_t i = 0; i < len; i++)
        frame[i] = (uint8_t)(i * 3);
    memcpy(frame, to, 6);
    memcpy(frame + 6, "\2\2\2\2\2\2", 6);
    frame[12] = 0x88;
    frame[13] = 0xb5;
    test_raw_send(raw, frame, len);
    struct rte_mbuf *got = receive(q);
    assert_non_null(got);
    assert_int_equal(rte_pktmbuf_pkt_len(got), len);
    uint8_t *bytes = test_frame_bytes(got);
    assert_memory_equal(bytes, frame, len);
    free(bytes);
    rte_pktmbuf_free(got);
}

static void frame_out(struct port_queue *q, int raw, int ip6, uint16_t payload_len)
{
    static uint8_t buf[16000];
    struct test_frame options = {.pool = q->pool,
                                 .ip6 = ip6,
                                 .payload_len = payload_len,
                                 .cuts = {101, 333, 1, 55},
                                 .from = q->info->mac};
    struct rte_mbuf *frame = test_frame_new(&options);
    assert_int_equal(q->tx(q, &frame, 1), 1);
    q->tx_flush(q);
    size_t len = test_raw_receive(raw, buf, sizeof(buf), WAIT_MS);
    assert_int_equal(len, (ip6 ? 74 : 54) + payload_len);
    struct rte_mbuf *copy = rte_pktmbuf_alloc(q->pool);
    char *to = rte_pktmbuf_append(copy, (uint16_t)RTE_MIN(len, rte_pktmbuf_tailroom(copy)));
    memcpy(to, buf, rte_pktmbuf_data_len(copy));
    assert_true(len > rte_pktmbuf_data_len(copy) || test_frame_valid(copy));
    rte_pktmbuf_free(copy);
}

/* The kernel passes a change on when it gets to it. */
static bool link_goes_down(struct port *port)
{
    for (int i = 0; i < WAIT_MS; i++, usleep(1000)) {
        port_poll(port);
        if (!port_queue_get(port, 0)->link_up)
            return true;
    }
    return false;
}

static bool awake(const struct port_queue *q, int timeout_ms)
{
    struct pollfd p = {.fd = q->wake_fd, .events = POLLIN};
    return poll(&p, 1, timeout_ms) == 1;
}

/* The kernel has frames of its own on a new interface: until none has come for a while. */
static bool falls_asleep(struct port_queue *q)
{
    struct rte_mbuf *got;
    for (int i = 0; i < 100; i++) {
        q->wake_disarm(q);
        while (q->rx(q, &got, 1) == 1)
            rte_pktmbuf_free(got);
        if (q->wake_arm(q) && !awake(q, 50))
            return true;
    }
    return false;
}

static void frame_wakes(struct port_queue *q, int raw, const uint8_t *mac)
{
    uint8_t frame[60] = {0};
    memcpy(frame, mac, 6);
    for (int i = 0; i < 5; i++) {
        assert_true(falls_asleep(q));
        test_raw_send(raw, frame, sizeof(frame));
        assert_true(awake(q, WAIT_MS));
    }
}

/* kept: buffers that the driver does not give back before the process ends */
static void kernel_port(const char *nic, const char *driver, uint64_t kept, bool wakes)
{
    uint64_t baseline = eal_buffers_used(eal);
    uint8_t mac[6];
    veth_up();
    test_mac_of("swv0", mac);
    int raw = test_raw_open("swv1");
    struct port *port = port_new(nic, 1500);
    struct port_queue *q = port_queue_get(port, 0);
    assert_string_equal(q->info->driver, driver);
    assert_memory_equal(q->info->mac, mac, 6);
    assert_int_equal(q->wake_arm(q), wakes);
    assert_int_equal(q->wake_fd >= 0, wakes);
    assert_true(q->idle_max_us <= 500);
    if (wakes)
        frame_wakes(q, raw, mac);
    for (uint16_t i = 0; i < 100; i++) {
        frame_in(q, raw, mac, (uint16_t)(60 + i));
        frame_out(q, raw, i & 1, (uint16_t)(500 + i));
    }
    frame_in(q, raw, mac, 1514);
    /* Neighbour discovery's multicast, though nobody in the kernel asked for it. */
    frame_in(q, raw, (const uint8_t *)"\x33\x33\xff\x12\x34\x56", 100);
    assert_true(q->link_up);
    test_run("ip link set swv1 down");
    assert_true(link_goes_down(port));
    /* An interface that is down does not keep its lcore awake, and wakes it when it is up again. */
    test_run("ip link set swv0 down");
    assert_true(!wakes || falls_asleep(q));
    test_run("ip link set swv0 up && ip link set swv1 up");
    if (wakes) {
        close(raw);
        raw = test_raw_open("swv1");
        frame_wakes(q, raw, mac);
    }
    close(raw);
    port_close(port);
    veth_down();
    assert_in_range(eal_buffers_used(eal), baseline, baseline + kept);
}

static void test_af_packet(void **state)
{
    kernel_port("af_packet:swv0", "net_af_packet", 0, true);
}

static uint16_t has_no_room(uint16_t port, uint16_t queue, struct rte_mbuf **frames, uint16_t count,
                            void *arg)
{
    return 0;
}

/* Nothing tells that there is room again: the lcore looks by itself. */
static void test_af_packet_without_room(void **state)
{
    veth_up();
    int raw = test_raw_open("swv1");
    struct port *port = port_new("af_packet:swv0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    uint16_t id = rte_eth_find_next(0);
    struct test_frame options = {.pool = q->pool, .payload_len = 100, .from = q->info->mac};
    struct rte_mbuf *frame = test_frame_new(&options);
    assert_true(q->wake_arm(q));
    const struct rte_eth_rxtx_callback *full = rte_eth_add_tx_callback(id, 0, has_no_room, NULL);
    assert_int_equal(q->tx(q, &frame, 1), 1);
    assert_false(q->wake_arm(q));
    assert_int_equal(rte_eth_remove_tx_callback(id, 0, full), 0);
    q->tx_flush(q);
    assert_true(q->wake_arm(q));
    uint8_t buf[2000];
    assert_int_equal(test_raw_receive(raw, buf, sizeof(buf), WAIT_MS), 154);
    close(raw);
    port_close(port);
    veth_down();
}

static void test_af_xdp(void **state)
{
    /* Its fill ring belongs to the kernel, and what lay in the transmit ring at the end. */
    kernel_port("af_xdp:swv0", "net_af_xdp", 2048 + 64, false);
}

/* Frames come, and are kept, until the pool is all but empty; then they go back in the same buffers.
 */
static void test_af_xdp_all_buffers(void **state)
{
    uint8_t frame[60] = {[12] = 0x88, [13] = 0xb5}, back[2000];
    veth_up();
    test_mac_of("swv0", frame);
    int raw = test_raw_open("swv1");
    struct port *port = port_new("af_xdp:swv0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    uint64_t before = eal_buffers_used(eal);
    uint32_t count = eal->packet_buffers - (uint32_t)before - 64;
    struct rte_mbuf **kept = calloc(count, sizeof(struct rte_mbuf *));
    assert_non_null(kept);
    for (uint32_t i = 0; i < count; i++) {
        memcpy(frame + 14, &i, sizeof(i));
        test_raw_send(raw, frame, sizeof(frame));
        kept[i] = receive(q);
        assert_non_null(kept[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        memcpy(frame + 14, &i, sizeof(i));
        assert_int_equal(q->tx(q, &kept[i], 1), 1);
        assert_int_equal(test_raw_receive(raw, back, sizeof(back), WAIT_MS), sizeof(frame));
        assert_memory_equal(back, frame, sizeof(frame));
    }
    q->tx_flush(q);
    assert_int_equal(eal_buffers_used(eal), before);
    free(kept);
    close(raw);
    port_close(port);
    veth_down();
}

/* A node with one lcore, on an interface that receives in so many queues. */
static void deaf_check(int queues, bool told)
{
    char path[] = "/tmp/slotwire-veth-XXXXXX";
    int fd = mkstemp(path);
    test_run("q='numrxqueues %d numtxqueues %d'; ip link add swv0 $q type veth peer name swv1 $q",
             queues, queues);
    test_run("ip link set swv0 up && ip link set swv1 up");
    assert_true(fd >= 0 && log_open(path, LOG_LEVEL_NOTICE));
    port_close(port_new("af_xdp:swv0", 1500));
    assert_true(log_open(NULL, LOG_LEVEL_NOTICE));
    test_run("%s grep 'ethtool -L swv0 combined 1' %s", told ? "" : "!", path);
    test_run("ip link del swv0");
    close(fd);
    unlink(path);
}

static void test_af_xdp_queues(void **state)
{
    deaf_check(1, false);
    deaf_check(4, true);
}

static void test_foreign_mac(void **state)
{
    static const uint8_t mac[6] = {2, 0, 0, 0, 0, 9};
    char err[PORT_ERROR_SIZE];
    veth_up();
    int raw = test_raw_open("swv1");
    struct port *port = port_try("af_packet:swv0", "02:00:00:00:00:09", 1500, err);
    assert_non_null(port);
    frame_in(port_queue_get(port, 0), raw, mac, 100);
    test_run("ip -d link show swv0 | grep -q 'promiscuity 1'");
    close(raw);
    port_close(port);
    test_run("ip -d link show swv0 | grep -q 'promiscuity 0'");
    veth_down();
}

static void test_errors(void **state)
{
    char err[PORT_ERROR_SIZE];
    static const char *const kinds[] = {"af_packet", "af_xdp"};
    for (size_t i = 0; i < count_of(kinds); i++) {
        char nic[32];
        snprintf(nic, sizeof(nic), "%s:swnone", kinds[i]);
        assert_null(port_try(nic, "", 1500, err));
        assert_non_null(strstr(err, "there is no such interface in this network namespace"));
        veth_up();
        snprintf(nic, sizeof(nic), "%s:swv0", kinds[i]);
        assert_null(port_try(nic, "", 9000, err));
        assert_non_null(strstr(err, "ip link set swv0 mtu 9000"));
        veth_down();
    }
    veth_up();
    test_run("ip link set swv0 mtu 9000");
    assert_null(port_try("af_xdp:swv0", "", 9000, err));
    assert_non_null(strstr(err, "set mtu to at most"));
    veth_down();
    assert_null(port_try("pci:0000:ff:1f.7", "", 1500, err));
    assert_non_null(strstr(err, "there is no device 0000:ff:1f.7"));
    assert_null(port_try("nonsense", "", 1500, err));
    assert_non_null(strstr(err, "must be tap:NAME"));
}

/* Of this thread; what it was. */
static bool lock_right_set(bool on)
{
    struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct caps[2];
    const uint32_t bit = 1u << CAP_IPC_LOCK;
    assert_int_equal(syscall(SYS_capget, &head, caps), 0);
    bool was = (caps[0].effective & bit) != 0;
    caps[0].effective = on ? caps[0].effective | bit : caps[0].effective & ~bit;
    assert_int_equal(syscall(SYS_capset, &head, caps), 0);
    return was;
}

/* As for a process without CAP_IPC_LOCK. */
static struct port *port_with_locks(const char *nic, size_t kilobytes, char *err)
{
    struct rlimit before, now;
    assert_int_equal(getrlimit(RLIMIT_MEMLOCK, &before), 0);
    now = (struct rlimit){kilobytes << 10, before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_MEMLOCK, &now), 0);
    bool was = lock_right_set(false);
    struct port *port = port_try(nic, "", 1500, err);
    (void)lock_right_set(was);
    assert_int_equal(setrlimit(RLIMIT_MEMLOCK, &before), 0);
    return port;
}

/* What the error names is enough, if this process may have so much. */
static void test_too_little_locked_memory(void **state)
{
    static const char *const nics[] = {"af_packet:swv0", "af_xdp:swv0"};
    static const char remedy[] = "locked in memory: raise ulimit -l to ";
    struct rlimit most;
    assert_int_equal(getrlimit(RLIMIT_MEMLOCK, &most), 0);
    for (size_t i = 0; i < count_of(nics); i++) {
        char err[PORT_ERROR_SIZE] = "";
        veth_up();
        assert_null(port_with_locks(nics[i], 64, err));
        const char *at = strstr(err, remedy);
        if (at == NULL)
            fail_msg("%s", err);
        size_t enough = strtoul(at + strlen(remedy), NULL, 10);
        assert_true(enough >= 2048);
        if (enough << 10 <= most.rlim_max) {
            struct port *port = port_with_locks(nics[i], enough, err);
            if (port == NULL)
                fail_msg("%s", err);
            port_close(port);
        }
        veth_down();
    }
}

static void test_memif(void **state)
{
    uint64_t baseline = eal_buffers_used(eal);
    char folder[] = "/tmp/slotwire-memif-XXXXXX";
    char nic[2][96];
    struct port *port[2];
    assert_non_null(mkdtemp(folder));
    snprintf(nic[0], sizeof(nic[0]), "memif:%s/m.sock,server", folder);
    snprintf(nic[1], sizeof(nic[1]), "memif:%s/m.sock", folder);
    for (int i = 0; i < 2; i++)
        port[i] = port_new(nic[i], 1500);
    bool linked = false;
    for (int i = 0; i < WAIT_MS && !linked; i++) {
        usleep(1000);
        port_poll(port[0]);
        port_poll(port[1]);
        linked = port_queue_get(port[0], 0)->link_up && port_queue_get(port[1], 0)->link_up;
    }
    for (int from = 0; from < 2; from++) {
        struct port_queue *q = port_queue_get(port[from], 0);
        struct port_queue *to = port_queue_get(port[!from], 0);
        assert_true(q->link_up);
        for (uint16_t i = 0; i < 300; i++) {
            struct test_frame options = {.pool = q->pool,
                                         .ip6 = i & 1,
                                         .payload_len = (uint16_t)(900 + i),
                                         .cuts = {101, 333, 1, 55}};
            struct rte_mbuf *frame = test_frame_new(&options);
            struct rte_mbuf *got = NULL;
            assert_int_equal(q->tx(q, &frame, 1), 1);
            for (int tries = 0; tries < WAIT_MS && to->rx(to, &got, 1) == 0; tries++) {
                q->tx_flush(q); /* the ring has room only once its receiver has polled */
                usleep(100);
            }
            assert_non_null(got);
            assert_true(test_frame_valid(got));
            rte_pktmbuf_free(got);
        }
    }
    port_close(port[1]);
    port_close(port[0]);
    assert_int_equal(eal_buffers_used(eal), baseline);
    test_run("rm -rf %s", folder);
}

/* Each hears that the other goes while it goes itself. */
static void test_memif_ends_together(void **state)
{
    char folder[] = "/tmp/slotwire-memif-XXXXXX", nic[2][96];
    assert_non_null(mkdtemp(folder));
    snprintf(nic[0], sizeof(nic[0]), "memif:%s/m.sock,server", folder);
    snprintf(nic[1], sizeof(nic[1]), "memif:%s/m.sock", folder);
    for (int round = 0; round < 100; round++) {
        struct port *port[2] = {port_new(nic[0], 1500), port_new(nic[1], 1500)};
        for (int i = 0; i < WAIT_MS && !port_queue_get(port[0], 0)->link_up; i++) {
            usleep(1000);
            port_poll(port[0]);
            port_poll(port[1]);
        }
        assert_true(port_queue_get(port[0], 0)->link_up);
        port_close(port[round & 1]);
        rte_delay_us_block((unsigned)round / 2 * 4);
        port_close(port[!(round & 1)]);
    }
    test_run("rm -rf %s", folder);
}

/* A killed process leaves its XDP program on the interface. */
static void leave_xdp_behind(void)
{
    veth_up();
    pid_t child = fork();
    if (child == 0) {
        eal = test_eal(1, 8191);
        (void)port_new("af_xdp:swv0", 1500);
        pause();
    }
    while (system("ip link show swv0 | grep -q 'prog/xdp'") != 0) {
        CHECK(waitpid(child, NULL, WNOHANG) == 0); /* it has said why */
        usleep(20000);
    }
    CHECK(kill(child, SIGKILL) == 0);
    CHECK(waitpid(child, NULL, 0) == child);
    test_run("ip link show swv0 | grep -q 'prog/xdp'");
}

static void test_af_xdp_after_kill(void **state)
{
    uint8_t mac[6];
    test_mac_of("swv0", mac);
    int raw = test_raw_open("swv1");
    struct port *port = port_new("af_xdp:swv0", 1500);
    struct port_queue *q = port_queue_get(port, 0);
    for (uint16_t i = 0; i < 100; i++) {
        frame_in(q, raw, mac, (uint16_t)(60 + i));
        frame_out(q, raw, i & 1, (uint16_t)(500 + i));
    }
    close(raw);
    port_close(port);
    veth_down();
}

/* Each af_xdp port that was open has kept some 2,000 buffers. */
static int setup(void **state)
{
    eal = test_eal(1, 16383);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_af_xdp_after_kill),
        cmocka_unit_test(test_af_packet),
        cmocka_unit_test(test_af_packet_without_room),
        cmocka_unit_test(test_foreign_mac),
        cmocka_unit_test(test_af_xdp),
        cmocka_unit_test(test_af_xdp_all_buffers),
        cmocka_unit_test(test_af_xdp_queues),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_too_little_locked_memory),
        cmocka_unit_test(test_memif),
        cmocka_unit_test(test_memif_ends_together),
    };
    test_netns_enter();
    leave_xdp_behind();
    return cmocka_run_group_tests(tests, setup, NULL);
}
