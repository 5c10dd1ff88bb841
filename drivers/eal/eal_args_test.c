#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include "check.h"
#include "eal_args.h"

static const struct eal_machine four = {.cpu_count = 3,
                                        .cpu = {0, 2, 3},
                                        .hugepage_size_bytes = 2 << 20,
                                        .node_count = 1,
                                        .hugepages = {{.all = 120, .free = 100}},
                                        .pid = 7};

static void test_lcores(void **state)
{
    int cpus[EAL_LCORES_MAX];
    char err[EAL_ERROR_SIZE];
    assert_int_equal(eal_lcores_parse("1", &four, cpus, err), 1);
    assert_int_equal(cpus[0], 0);
    /* More lcores than CPUs share them. */
    assert_int_equal(eal_lcores_parse("4", &four, cpus, err), 4);
    assert_int_equal(cpus[2], 3);
    assert_int_equal(cpus[3], 0);
    assert_int_equal(eal_lcores_parse("0,2-3", &four, cpus, err), 3);
    assert_int_equal(cpus[1], 2);
    assert_int_equal(eal_lcores_parse("2-2", &four, cpus, err), 1);
    assert_int_equal(cpus[0], 2);
}

/* Only by name: who sets CPUs apart, or runs the node under taskset, has a plan for them. */
static void test_lcores_apart(void **state)
{
    static struct eal_machine machine = {
        .cpu_count = 2, .cpu = {0, 1}, .apart_count = 3, .apart = {4, 5, 6}};
    int cpus[EAL_LCORES_MAX];
    char err[EAL_ERROR_SIZE];
    assert_int_equal(eal_lcores_parse("4-5,1", &machine, cpus, err), 3);
    assert_int_equal(cpus[0], 4);
    assert_int_equal(eal_lcores_parse("3", &machine, cpus, err), 3);
    assert_int_equal(cpus[2], 0);
    assert_int_equal(eal_lcores_parse("3-4", &machine, cpus, err), 0);
    assert_non_null(strstr(err, "may run on CPUs 0-1,4-6, not on 3"));
}

static void test_lcores_bad(void **state)
{
    static const char *const rows[] = {"",
                                       "0",
                                       "63",
                                       "x",
                                       "1x",
                                       "-1",
                                       "1,",
                                       ",1",
                                       "0-",
                                       "3-2",
                                       "0,1",
                                       "0-3",
                                       "0,0 ",
                                       "99999-2",
                                       "0--2",
                                       "0;2",
                                       "3,3",
                                       "2,0-2",
                                       "2,99999999999999999999"};
    int cpus[EAL_LCORES_MAX];
    char err[EAL_ERROR_SIZE];
    for (size_t i = 0; i < count_of(rows); i++) {
        err[0] = '\0';
        assert_int_equal(eal_lcores_parse(rows[i], &four, cpus, err), 0);
        assert_non_null(strstr(err, "lcores \""));
    }
}

static void test_lcores_next_to_the_port(void **state)
{
    static struct eal_machine machine = {.cpu_count = 8, .cpu = {0, 1, 2, 3, 4, 5, 6, 7}};
    const int wanted[] = {4, 5, 6, 7, 0};
    int cpus[EAL_LCORES_MAX];
    char err[EAL_ERROR_SIZE];
    static const struct doctor_machine has = {
        .page_bytes = 2 << 20,
        .node_count = 2,
        .node = {{.cpus.bits = {0x0f}, .pages = 5, .pages_free = 4}, {.cpus.bits = {0xf0}}}};
    eal_nodes_set(&machine, &has, 1, false);
    assert_int_equal(machine.hugepages[0].all, 5);
    assert_int_equal(machine.hugepages[0].free, 4);
    assert_int_equal(eal_lcores_parse("5", &machine, cpus, err), 5);
    assert_memory_equal(cpus, wanted, sizeof(wanted));
}

static void test_lcores_too_many(void **state)
{
    int cpus[EAL_LCORES_MAX];
    char err[EAL_ERROR_SIZE];
    char list[256] = "0";
    for (int i = 0; i < EAL_LCORES_MAX; i++)
        strcat(list, ",0");
    assert_int_equal(eal_lcores_parse(list, &four, cpus, err), 0);
    assert_int_equal(eal_lcores_parse("62", &four, cpus, err), 62);
}

static void test_data_room(void **state)
{
    assert_int_equal(eal_data_room_bytes("tap:a", 1500), 2048);
    assert_int_equal(eal_data_room_bytes("tap:a", 9000), 2048);
    assert_int_equal(eal_data_room_bytes("af_packet:a", 1500), 2048);
    /* af_packet copies a whole ring slot, whatever the MTU. */
    assert_int_equal(eal_data_room_bytes("af_packet:a", 9000), 16384);
    assert_true(eal_data_room_bytes("af_xdp:a", 3000) >= 3022);
}

static void test_large_buffers(void **state)
{
    static const struct {
        uint32_t planned;
        uint16_t mtu;
        int devices;
        size_t page_bytes;
        uint32_t count;
        uint16_t room;
    } cases[] = {
        {16384, 1500, 1, 2 << 20, 16384, 2048}, {16384, 9000, 1, 2 << 20, 4448, 9088},
        {16384, 9000, 1, 1 << 30, 4447, 9088},  {16384, 9000, 1, 4096, 5461, 9088},
        {8192, 9000, 1, 2 << 20, 8192, 2048},   {16384, 9000, 2, 2 << 20, 16384, 2048},
        {32768, 9000, 2, 2 << 20, 8898, 9088},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct eal eal = {.packet_buffers = cases[i].planned, .data_room_bytes = 2048};
        size_t page = cases[i].page_bytes;
        eal_buffers_enlarge(&eal, cases[i].mtu, cases[i].devices, page);
        assert_int_equal(eal.packet_buffers, cases[i].count);
        assert_int_equal(eal.data_room_bytes, cases[i].room);
        assert_true(eal_memory_bytes(62, eal.packet_buffers, eal.data_room_bytes, page) <=
                    eal_memory_bytes(62, cases[i].planned, 2048, page));
    }
}

static void test_memory(void **state)
{
    const size_t mb = 1 << 20;
    /* One buffer of 2 KB per small page: half of it is lost. */
    size_t small = eal_memory_bytes(3, 16384, 2048, 4096);
    size_t huge = eal_memory_bytes(3, 16384, 2048, 2 * mb);
    assert_true(small >= 3 * 16384 * (size_t)4096);
    assert_true(huge >= 3 * 16384 * (size_t)2368 && huge < small);
    /* Larger than a page: whole ones. */
    assert_true(eal_memory_bytes(1, 1024, 9024, 4096) >= 1024 * (size_t)12288);
    assert_int_equal(small % mb, 0);
    /* Pools share a page of 1 GB as far as it reaches. */
    assert_true(eal_memory_bytes(4, 16384, 2048, 1024 * mb) <= 256 * mb);
    assert_true(eal_memory_bytes(24, 16384, 2048, 1024 * mb) > 1024 * mb);
}

static bool choose(int hugepages, bool capture, size_t megabytes, bool *use, char *err)
{
    struct eal_options options = {.hugepages = hugepages, .capture_secondary = capture};
    struct eal eal = {.lcore_count = 1, .memory_bytes = megabytes << 20};
    err[0] = '\0';
    return eal_hugepages_choose(&options, &four, &eal, use, err);
}

static void test_hugepages(void **state)
{
    char err[EAL_ERROR_SIZE];
    bool use;
    assert_true(choose(HUGEPAGES_AUTO, false, 200, &use, err));
    assert_true(use);
    assert_string_equal(err, "");
    assert_true(choose(HUGEPAGES_AUTO, false, 201, &use, err));
    assert_false(use);
    assert_non_null(strstr(err, "hugepages auto: 101 free pages of 2048 kB are needed and there"));
    assert_non_null(strstr(err, "or set hugepages no"));
    assert_true(choose(HUGEPAGES_NO, false, 10, &use, err));
    assert_false(use);
    assert_string_equal(err, "");
    assert_true(choose(HUGEPAGES_YES, false, 200, &use, err));
    assert_true(use);
    /* The sentence names the command that mends it. */
    assert_false(choose(HUGEPAGES_YES, false, 300, &use, err));
    assert_non_null(
        strstr(err, "echo 170 > /sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages"));
    assert_false(choose(HUGEPAGES_NO, true, 10, &use, err));
    assert_non_null(strstr(err, "capture-secondary"));
    assert_false(choose(HUGEPAGES_YES, true, 10, &use, err));
    assert_non_null(strstr(err, "mount -t hugetlbfs"));
}

static bool has(const struct eal_args *args, const char *value)
{
    for (int i = 0; i < args->count; i++)
        if (strcmp(args->value[i], value) == 0)
            return true;
    return false;
}

/* Two nodes, and three lcores: one on the first and two on the second. */
static void test_numa(void **state)
{
    static struct eal_machine machine = {
        .hugepage_size_bytes = 2 << 20, .node_count = 2, .hugepages = {{100, 100}, {70, 50}}};
    static struct eal_args args;
    struct eal_options options = {.nic = "tap:sw0"};
    struct eal eal = {.lcore_count = 3,
                      .lcore = {{.numa_node = 1}, {.numa_node = 0}, {.numa_node = 1}},
                      .hugepages = true,
                      .memory_bytes = 150 << 20};
    const int cpus[] = {16, 0, 17};
    char err[EAL_ERROR_SIZE];
    bool use;
    assert_true(eal_hugepages_choose(&options, &machine, &eal, &use, err));
    assert_true(use);
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--socket-mem=50,100"));
    assert_false(has(&args, "-m"));
    /* The second has too few, however many the first one has. */
    eal.memory_bytes = 180 << 20;
    assert_true(eal_hugepages_choose(&options, &machine, &eal, &use, err));
    assert_false(use);
    options.hugepages = HUGEPAGES_YES;
    assert_false(eal_hugepages_choose(&options, &machine, &eal, &use, err));
    assert_non_null(strstr(err, "60 free pages of 2048 kB are needed on NUMA node 1"));
    assert_non_null(strstr(err, "echo 80 > /sys/devices/system/node/node1/hugepages/"));
    /* None is asked of a node without lcores. */
    eal.lcore[1].numa_node = 1;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--socket-mem=0,180"));
}

/* What it cannot allocate there ends its start, however much is free on other nodes. */
static void test_nodes_of_dpdk(void **state)
{
    static const struct doctor_machine three = {
        .page_bytes = 2 << 20,
        .node_count = 3,
        .node = {{.cpus.bits = {0x0f}, .pages = 9, .pages_free = 3},
                 {.cpus.bits = {0xf0}, .pages = 99, .pages_free = 99},
                 {.cpus.bits = {0xf00}}}};
    static struct eal_machine machine = {.cpu_count = 2, .cpu = {0, 1}};
    static struct eal_args args;
    struct eal_options options = {.nic = "pci:0000:3b:00.1", .hugepages = HUGEPAGES_YES};
    struct eal eal = {.lcore_count = 1, .lcore = {{.numa_node = 1}}, .memory_bytes = 96 << 20};
    const int cpus[] = {4};
    char err[EAL_ERROR_SIZE];
    bool use;
    /* The control thread's CPUs are on the first node. */
    eal_nodes_set(&machine, &three, 1, true);
    eal.dpdk_nodes = machine.dpdk_nodes;
    assert_false(eal_hugepages_choose(&options, &machine, &eal, &use, err));
    assert_non_null(strstr(err, "4 free pages of 2048 kB are needed on NUMA node 0 and there"));
    machine.hugepages[0].free = 4;
    assert_true(eal_hugepages_choose(&options, &machine, &eal, &use, err));
    eal.hugepages = true;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--socket-mem=8,96"));
    assert_int_equal(eal_all_memory_bytes(&eal, 2 << 20), 104 << 20);
    assert_int_equal(eal_all_memory_bytes(&eal, 1 << 30), 2ul << 30);
    /* On two nodes, it takes what there is; but the device is on the third. */
    machine.cpu[1] = 4;
    eal_nodes_set(&machine, &three, 2, false);
    assert_int_equal(machine.dpdk_nodes, 0);
    eal_nodes_set(&machine, &three, 2, true);
    eal.dpdk_nodes = machine.dpdk_nodes;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--socket-mem=0,96,8"));
}

static void test_pool_cache(void **state)
{
    assert_int_equal(eal_pool_cache(1, 16384), 256);
    for (int lcores = 1; lcores <= EAL_LCORES_MAX; lcores++)
        for (uint32_t buffers = 1024; buffers <= 16384; buffers *= 2)
            assert_true((uint32_t)lcores * eal_pool_cache(lcores, buffers) * 3 / 2 <= buffers / 4);
}

static void test_cpus_of_the_control_thread(void **state)
{
    static const struct doctor_machine two = {.node_count = 2,
                                              .node = {{.cpus.bits = {3}}, {.cpus.bits = {12}}}};
    static struct eal_machine machine = {.cpu_count = 4, .cpu = {0, 1, 2, 3}};
    static struct eal_args args;
    struct eal_options options = {.nic = "tap:sw0"};
    struct eal eal = {.lcore_count = 3, .memory_bytes = 96 << 20};
    eal_args_build(&args, &options, &eal, &four, (int[]){0, 2, 3});
    assert_true(has(&args, "--lcores=0@(0,2,3),1@0,2@2,3@3"));
    /* The lcores fill the second NUMA node. The first one must not need hugepages. */
    eal_nodes_set(&machine, &two, -1, false);
    eal.lcore_count = 2;
    eal.lcore[0].numa_node = eal.lcore[1].numa_node = 1;
    const int cpus[] = {2, 3};
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--lcores=0@(0,1,2,3),1@2,2@3"));
    cpu_set_t spare = eal_spare_cpus(&machine, cpus, 2);
    assert_true(CPU_COUNT(&spare) == 2 && CPU_ISSET(0, &spare) && CPU_ISSET(1, &spare));
    eal.lcore_count = 1;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "--lcores=0@(0,1,3),1@2"));
}

static void test_args(void **state)
{
    static struct eal_args args;
    struct eal_options options = {.nic = "tap:sw0"};
    struct eal eal = {.lcore_count = 2, .memory_bytes = 64 << 20, .file_prefix = "sw7"};
    const int cpus[] = {2, 2};
    eal_args_build(&args, &options, &eal, &four, cpus);
    assert_true(has(&args, "--lcores=0@(0,3),1@2,2@2"));
    assert_true(has(&args, "--main-lcore=0"));
    assert_true(has(&args, "--file-prefix=sw7"));
    assert_true(has(&args, "--no-huge"));
    assert_true(has(&args, "--no-shconf"));
    assert_true(has(&args, "--no-pci"));
    assert_true(has(&args, "--iova-mode=va"));
    assert_true(has(&args, "64"));
    assert_false(has(&args, "--in-memory"));
    assert_null(args.value[args.count]);

    eal.hugepages = true;
    eal_args_build(&args, &options, &eal, &four, cpus);
    assert_true(has(&args, "--in-memory"));
    assert_true(has(&args, "--single-file-segments"));
    assert_false(has(&args, "--no-huge"));

    options.capture_secondary = true;
    options.nic = "pci:0000:3b:00.1";
    eal_args_build(&args, &options, &eal, &four, cpus);
    assert_false(has(&args, "--in-memory"));
    assert_false(has(&args, "--no-pci"));
    assert_true(has(&args, "0000:3b:00.1"));
}

/* EAL opens the port's device and no other. */
static void test_devices(void **state)
{
    static struct eal_args args;
    static struct eal_machine machine;
    struct eal_options options = {.nic = "pci:0000:3b:00.1,dv_flow_en=0,mprq_en=1"};
    struct eal eal = {.lcore_count = 1, .memory_bytes = 64 << 20, .file_prefix = "sw7"};
    const int cpus[] = {0};
    machine.cpu_count = 1;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "0000:3b:00.1,dv_flow_en=0,mprq_en=1"));
    assert_true(has(&args, "auxiliary:"));
    assert_false(has(&args, "--iova-mode=va"));

    options.nic = "bond:pci:3b:00.0,pci:3b:00.1,mprq_en=1,mode=lacp";
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "0000:3b:00.0"));
    assert_true(has(&args, "0000:3b:00.1,mprq_en=1"));

    options.nic = "vmbus:7a08391f-f5a0-4ac0-9802-d13fd964f8df";
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "7a08391f-f5a0-4ac0-9802-d13fd964f8df"));
    assert_true(has(&args, "--no-pci"));
    machine.companion_count = 1;
    strcpy(machine.companion[0], "0002:00:02.0");
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(has(&args, "0002:00:02.0"));
    assert_false(has(&args, "--no-pci"));
}

static void device_make(const char *folder, const char *address, const char *vendor,
                        const char *class)
{
    char path[256];
    const char *const files[][2] = {{"vendor", vendor}, {"class", class}};
    snprintf(path, sizeof(path), "%s/%s", folder, address);
    assert_int_equal(mkdir(path, 0700), 0);
    for (size_t i = 0; i < count_of(files); i++) {
        snprintf(path, sizeof(path), "%s/%s/%s", folder, address, files[i][0]);
        FILE *file = fopen(path, "w");
        assert_non_null(file);
        fputs(files[i][1], file);
        fclose(file);
    }
}

static void test_companions(void **state)
{
    char folder[] = "/tmp/slotwire-devices-XXXXXX", command[64];
    char found[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE];
    assert_non_null(mkdtemp(folder));
    assert_int_equal(eal_companions_find(folder, found), 0);
    device_make(folder, "0000:00:03.0", "0x8086\n", "0x020000\n");
    device_make(folder, "0001:00:02.0", "0x15b3\n", "0x010802\n");
    device_make(folder, "0002:00:02.0", "0x15b3\n", "0x020000\n");
    assert_int_equal(eal_companions_find(folder, found), 1);
    assert_string_equal(found[0], "0002:00:02.0");
    snprintf(command, sizeof(command), "rm -r %s", folder);
    assert_int_equal(system(command), 0);
    assert_int_equal(eal_companions_find(folder, found), 0);
}

static void test_args_longest(void **state)
{
    static struct eal_machine machine;
    static struct eal_args args;
    struct eal_options options = {.nic = "tap:sw0"};
    struct eal eal = {.lcore_count = EAL_LCORES_MAX, .memory_bytes = 64 << 20, .file_prefix = "p"};
    int cpus[EAL_LCORES_MAX];
    machine.cpu_count = EAL_CPUS_MAX;
    for (int i = 0; i < EAL_CPUS_MAX; i++)
        machine.cpu[i] = i;
    for (int i = 0; i < EAL_LCORES_MAX; i++)
        cpus[i] = 1000 + i % 24;
    eal_args_build(&args, &options, &eal, &machine, cpus);
    assert_true(args.count > 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lcores),
        cmocka_unit_test(test_lcores_apart),
        cmocka_unit_test(test_lcores_bad),
        cmocka_unit_test(test_lcores_too_many),
        cmocka_unit_test(test_large_buffers),
        cmocka_unit_test(test_data_room),
        cmocka_unit_test(test_hugepages),
        cmocka_unit_test(test_args),
        cmocka_unit_test(test_args_longest),
        cmocka_unit_test(test_memory),
        cmocka_unit_test(test_numa),
        cmocka_unit_test(test_pool_cache),
        cmocka_unit_test(test_devices),
        cmocka_unit_test(test_companions),
        cmocka_unit_test(test_lcores_next_to_the_port),
        cmocka_unit_test(test_nodes_of_dpdk),
        cmocka_unit_test(test_cpus_of_the_control_thread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
