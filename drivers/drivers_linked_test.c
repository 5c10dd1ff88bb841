/* The drivers that every executable must carry (docs/internals/dataplane-rules.md, 8). Each driver's archive
 * brings a line "PMD_INFO_STRING= {"name": "net_tap", ...": what dpdk-pmdinfo.py lists too. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_bus.h>
#include <rte_version.h>
#include "check.h"

static const char *const wanted[] = {
    "net_tap",   "net_af_packet", "net_af_xdp",   "net_virtio_user", "net_vhost",
    "net_memif", "net_ring",      "net_virtio",   "net_vmxnet3",     "net_ena",
    "net_gve",   "net_netvsc",    "net_e1000_em", "net_e1000_igb",   "net_igc",
    "net_ixgbe", "net_ixgbe_vf",  "net_i40e",     "net_iavf",        "net_ice",
    "net_idpf",  "net_fm10k",     "net_bnxt",     "net_bnx2x",       "net_bnx2xvf",
    "net_qede",  "net_qede_vf",   "net_sfc_efx",  "net_cxgbe",       "net_cxgbevf",
    "net_enic",  "net_ionic_pci", "net_nfp_pf",   "net_hinic",
    "net_hns3",  "net_hns3_vf",   "net_atlantic", "net_axgbe",       "net_ngbe",
    "net_txgbe", "net_txgbe_vf",  "net_avp",      "net_bonding",
#if RTE_VERSION < RTE_VERSION_NUM(23, 7, 0, 0)
    "net_liovf",
#endif
#if RTE_VERSION < RTE_VERSION_NUM(23, 11, 0, 0) /* later it has no line of its own */
    "net_nfp_vf",
#endif
#if RTE_VERSION >= RTE_VERSION_NUM(24, 11, 0, 0)
    "net_cpfl",  "net_r8169",
#endif
#ifdef WITH_MLX5
    "net_mlx4",  "mlx5_eth",
#endif
};

static char *image;
static size_t image_len;

static void image_read(void)
{
    FILE *file = fopen("/proc/self/exe", "rb");
    assert_non_null(file);
    assert_int_equal(fseek(file, 0, SEEK_END), 0);
    image_len = (size_t)ftell(file);
    rewind(file);
    image = malloc(image_len);
    assert_non_null(image);
    assert_int_equal(fread(image, 1, image_len, file), image_len);
    fclose(file);
}

static bool driver_linked(const char *name)
{
    char line[96];
    /* In two parts, or the test would find its own format. */
    int len = snprintf(line, sizeof(line), "%s_INFO_STRING= {\"name\": \"%s\"", "PMD", name);
    return memmem(image, image_len, line, (size_t)len) != NULL;
}

static void test_wanted_drivers(void **state)
{
    image_read();
    for (size_t i = 0; i < count_of(wanted); i++) {
        printf("%s: %s\n", wanted[i], driver_linked(wanted[i]) ? "linked" : "MISSING");
        assert_true(driver_linked(wanted[i]));
    }
    assert_false(driver_linked("net_null"));
    free(image);
}

static int bus_differs(const struct rte_bus *bus, const void *name)
{
    return strcmp(rte_bus_name(bus), name);
}

static void test_buses(void **state)
{
    assert_non_null(rte_bus_find(NULL, bus_differs, "vdev"));
    assert_non_null(rte_bus_find(NULL, bus_differs, "pci"));
    assert_non_null(rte_bus_find(NULL, bus_differs, "vmbus"));
    assert_non_null(rte_bus_find(NULL, bus_differs, "auxiliary"));
    assert_null(rte_bus_find(NULL, bus_differs, "none"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_wanted_drivers),
        cmocka_unit_test(test_buses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
