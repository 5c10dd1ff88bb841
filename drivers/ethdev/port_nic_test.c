/* RSS on mock NICs of many kinds (test_nic.h): the port's capabilities must match whether the NIC
 * really hashes and steers with our key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <rte_mbuf.h>
#include "check.h"
#include "log.h"
#include "port_open.h"
#include "test_nic.h"
#include "test_eal.h"

enum { LCORES = 3, FLOWS = 400 };

static const alignas(4) uint8_t key[RSS_KEY_SIZE] = {
    0x1c, 0x8a, 0x27, 0xf3, 0x90, 0x55, 0xe1, 0x0d, 0x6b, 0xc4, 0x3e, 0x72, 0xa9, 0x18,
    0xdf, 0x46, 0x83, 0x2f, 0xb5, 0x61, 0xec, 0x07, 0x9a, 0x34, 0xd8, 0x4b, 0x70, 0x15,
    0xfe, 0xa2, 0x39, 0x8d, 0x53, 0xc6, 0x0a, 0xb1, 0x7e, 0x24, 0x95, 0x6f};

static const struct nic_model {
    struct test_nic is;
    bool hashes, spreads; /* with our key and our RETA */
} models[] = {
    {{.like = "X520", .key_size = 40, .reta_size = 128}, true, true},
    {{.like = "X550", .key_size = 40, .reta_size = 512}, true, true},
    {{.like = "X550 VF", .key_size = 40, .reta_size = 64}, true, true},
    {{.like = "XL710, E810", .key_size = 52, .reta_size = 512}, true, true},
    {{.like = "E810 PF", .key_size = 52, .reta_size = 2048}, true, true},
    {{.like = "their VFs", .key_size = 52, .reta_size = 64}, true, true},
    {{.like = "vmxnet3", .reta_size = 64, .reta_late = true}, true, true},
    {{.like = "two entries", .key_size = 40, .reta_size = 2}, true, false},
    {{.like = "a table of 96", .key_size = 40, .reta_size = 96}, true, false},
    {{.like = "a table that is not ours", .key_size = 52, .reta_refused = true}, true, false},
    {{.like = "virtio", .key_size = 40, .reta_size = 128, .no_hash_in_frames = true}, false, true},
    {{.like = "a promise",
      .key_size = 40,
      .reta_size = 128,
      .no_hash_in_frames = true,
      .hash_promised = true},
     false,
     true},
    {{.like = "IPv4 only", .key_size = 40, .reta_size = 128, .ip4_only = true}, true, true},
    {{.like = "X520 VF", .key_size = 40, .own_key = true}, false, false},
    {{.like = "ENA", .key_size = 40, .reta_size = 128, .own_key = true}, false, false},
    {{.like = "a short key", .key_size = 16, .reta_size = 128, .hashes_without_rss = true},
     false,
     false},
    {{.like = "refuses", .key_size = 40, .reta_size = 128, .rss = TEST_NIC_RSS_REFUSED_EARLY},
     false,
     false},
    {{.like = "refuses late",
      .key_size = 52,
      .reta_size = 64,
      .rss = TEST_NIC_RSS_REFUSED_LATE,
      .hashes_without_rss = true},
     false,
     false},
};

static struct port *port; /* of the inserted NIC */
static uint64_t buffers_before;

static void port_new(const struct nic_model *model, int lcores)
{
    char err[PORT_ERROR_SIZE] = "";
    struct eal few = *test_eal(LCORES, 4096);
    buffers_before = eal_buffers_used(&few);
    few.lcore_count = lcores;
    test_nic_insert(&model->is);
    struct port_options options = {
        .nic = TEST_NIC_NIC, .fault = "", .mac = "02:00:00:00:00:07", .mtu = 1500, .rss_key = key};
    port = port_open(&options, &few, err);
    if (port == NULL)
        fail_msg("%s: %s", model->is.like, err);
}

static int port_end(void **state)
{
    port_close(port);
    port = NULL;
    test_nic_remove();
    return 0;
}

static void flow_arrives(unsigned flow)
{
    test_nic_receive(test_frame_new(&(struct test_frame){.pool = test_eal(0, 0)->lcore[0].pool,
                                                         .ip6 = flow % 2 == 1,
                                                         .payload_len = 10,
                                                         .port = (uint16_t)(1000 + flow)}));
}

/* A hash that reaches the stack must be ours, and steering must follow the advertised table. */
static void frame_check(const struct nic_model *model, const struct port_queue *q,
                        struct rte_mbuf *frame)
{
    uint32_t hash = test_nic_hash(frame, key);
    bool left_out = model->is.ip4_only && rte_pktmbuf_mtod(frame, uint8_t *)[12] == 0x86;
    if (frame->ol_flags & RTE_MBUF_F_RX_RSS_HASH)
        assert_int_equal(frame->hash.rss, hash);
    assert_true(!model->hashes || left_out || frame->ol_flags & RTE_MBUF_F_RX_RSS_HASH);
    if (model->spreads && !left_out)
        assert_int_equal(hash % q->info->rss_entries % q->info->queue_count, q->id);
    rte_pktmbuf_free(frame);
}

static void model_check(const struct nic_model *model, int lcores)
{
    port_new(model, lcores);
    const struct port_info *info = port_info_get(port);
    unsigned seen[LCORES] = {0}, all = 0;
    for (unsigned flow = 0; flow < FLOWS; flow++)
        flow_arrives(flow);
    for (int i = 0; i < lcores; i++) {
        struct port_queue *q = port_queue_get(port, i);
        struct rte_mbuf *got[32];
        for (uint16_t n; (n = q->rx(q, got, 32)) > 0; seen[i] += n)
            for (uint16_t j = 0; j < n; j++)
                frame_check(model, q, got[j]);
        all += seen[i];
    }
    assert_int_equal(all, FLOWS);
    bool spreads = model->spreads || (lcores <= 2 && model->is.reta_size == 2);
    if (!!(info->caps & PORT_RX_HASH) != model->hashes ||
        !!(info->caps & PORT_RX_STEERED) != spreads)
        fail_msg("%s, %d lcores: caps %x", model->is.like, lcores, info->caps);
    if (spreads)
        assert_int_equal(info->rss_entries, model->is.reta_size);
    for (int i = 0; spreads && i < lcores; i++)
        assert_true(seen[i] > FLOWS / LCORES / 4);
    port_end(NULL);
    assert_int_equal(eal_buffers_used(test_eal(LCORES, 4096)), buffers_before);
}

static void test_nic(void **state)
{
    for (int lcores = 1; lcores <= LCORES; lcores++)
        model_check(*state, lcores);
}

/* Returns the number of log lines that contain text. */
static int log_count(const char *path, const char *text)
{
    char line[1024];
    int count = 0;
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL)
        count += strstr(line, text) != NULL;
    fclose(file);
    return count;
}

static void test_logged_once(void **state)
{
    static const struct nic_model ena = {
        {.like = "ENA", .key_size = 40, .reta_size = 128, .own_key = true}, false, false};
    static const struct nic_model refuses = {
        {.like = "refuses", .key_size = 40, .rss = TEST_NIC_RSS_REFUSED_LATE}, false, false};
    char path[] = "/tmp/slotwire-nic-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0 && log_open(path, LOG_LEVEL_NOTICE));
    model_check(&ena, LCORES);
    assert_int_equal(log_count(path, "ignores the node's RSS key"), 1);
    model_check(&refuses, LCORES);
    assert_int_equal(log_count(path, "started without RSS"), 1);
    assert_true(log_open(NULL, LOG_LEVEL_NOTICE));
    close(fd);
    unlink(path);
}

/* EAL probes NICs during its initialization, so its error explains the missing port. */
static void test_not_taken(void **state)
{
    char err[PORT_ERROR_SIZE] = "";
    struct eal eal = *test_eal(LCORES, 4096);
    struct port_options options = {.nic = TEST_NIC_NIC, .fault = "", .mac = "", .mtu = 1500};
    snprintf(eal.complaint, sizeof(eal.complaint), "VFIO group is not viable!");
    assert_null(port_open(&options, &eal, err));
    assert_non_null(strstr(err, "no driver claimed the device"));
    assert_non_null(strstr(err, "VFIO group is not viable!"));
}

static int set_up(void **state)
{
    return test_eal(LCORES, 4096)->lcore_count == LCORES ? 0 : -1;
}

int main(void)
{
    struct CMUnitTest tests[count_of(models) + 2] = {
        cmocka_unit_test(test_not_taken), cmocka_unit_test_teardown(test_logged_once, port_end)};
    for (unsigned i = 0; i < count_of(models); i++)
        tests[i + 2] = (struct CMUnitTest){.name = models[i].is.like,
                                           .test_func = test_nic,
                                           .teardown_func = port_end,
                                           .initial_state = (void *)&models[i]};
    return cmocka_run_group_tests(tests, set_up, NULL);
}
