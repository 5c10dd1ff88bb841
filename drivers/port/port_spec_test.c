#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "check.h"
#include "port_spec.h"

static void test_good(void **state)
{
    static const struct {
        const char *text;
        enum port_kind kind;
        const char *target;
        bool server;
        uint32_t id;
    } rows[] = {
        {"tap:sw0", PORT_KIND_TAP, "sw0", false, 0},
        {"af_packet:eth1", PORT_KIND_AF_PACKET, "eth1", false, 0},
        {"af_xdp:ens3f0np0", PORT_KIND_AF_XDP, "ens3f0np0", false, 0},
        {"virtio-user:/run/v.sock", PORT_KIND_VIRTIO_USER, "/run/v.sock", false, 0},
        {"virtio-user:/run/v.sock,server", PORT_KIND_VIRTIO_USER, "/run/v.sock", true, 0},
        {"vhost:/run/v.sock", PORT_KIND_VHOST, "/run/v.sock", true, 0},
        {"vhost:/run/v.sock,client", PORT_KIND_VHOST, "/run/v.sock", false, 0},
        {"memif:/run/m.sock", PORT_KIND_MEMIF, "/run/m.sock", false, 0},
        {"memif:/run/m.sock,server,id=17", PORT_KIND_MEMIF, "/run/m.sock", true, 17},
        {"pci:0000:3b:00.1", PORT_KIND_PCI, "0000:3b:00.1", false, 0},
        {"pci:0000:3B:00.1", PORT_KIND_PCI, "0000:3b:00.1", false, 0},
        {"pci:3b:00.1", PORT_KIND_PCI, "0000:3b:00.1", false, 0},
        {"pci:0:3:1f.7", PORT_KIND_PCI, "0000:03:1f.7", false, 0},
        {"vmbus:7A08391f-f5a0-4ac0-9802-d13fd964f8df", PORT_KIND_VMBUS,
         "7a08391f-f5a0-4ac0-9802-d13fd964f8df", false, 0},
    };
    char err[PORT_SPEC_ERROR_SIZE];
    struct port_spec spec;
    for (size_t i = 0; i < count_of(rows); i++) {
        assert_true(port_spec_parse(rows[i].text, &spec, err));
        assert_int_equal(spec.kind, rows[i].kind);
        assert_string_equal(spec.target, rows[i].target);
        assert_int_equal(spec.server, rows[i].server);
        assert_int_equal(spec.id, rows[i].id);
    }
    assert_true(port_spec_parse("pci:0000:3b:00.1", &spec, err));
    assert_string_equal(spec.args, "");
    assert_true(port_spec_parse("pci:0000:3b:00.1,dv_flow_en=0,mprq_en=1", &spec, err));
    assert_string_equal(spec.target, "0000:3b:00.1");
    assert_string_equal(spec.args, "dv_flow_en=0,mprq_en=1");
    assert_false(spec.lro);
    assert_true(port_spec_parse("pci:0000:3b:00.1,a=1,lro,b=2", &spec, err));
    assert_true(spec.lro);
    assert_string_equal(spec.args, "a=1,b=2");
    assert_false(port_spec_parse("tap:sw0,lro", &spec, err));
    assert_false(port_spec_parse("tap:sw0,no-lro", &spec, err));
    assert_false(port_spec_parse("pci:0000:3b:00.1,lro,no-lro", &spec, err));
    assert_false(port_spec_parse("pci:0000:3b:00.1,no-lro,lro", &spec, err));
    /* As DPDK's manuals have it. */
    assert_true(
        port_spec_parse("pci:0000:3b:00.1,proto_xtr=[(1,2-3):tcp,10-13:vlan],a=1", &spec, err));
    assert_string_equal(spec.args, "proto_xtr=[(1,2-3):tcp,10-13:vlan],a=1");
}

static void test_bad(void **state)
{
    static const char *const rows[] = {
        "",
        "tap",
        "tap:",
        "tun:sw0",
        "TAP:sw0",
        "tap:sixteen-letters-",
        "tap:a/b",
        "tap:a b",
        "tap:sw0,server",
        "af_packet:eth0,client",
        "vhost:/run/a=b",
        "vhost:/run/v.sock,",
        "virtio-user:/s,client",
        "memif:/s,id=",
        "memif:/s,id=1x",
        "memif:/s,id=123456789",
        "pci:3b:00",
        "pci:00.1",
        "pci:3b:20.1",
        "pci:-1:00.1",
        "pci:0000:3b:20.0",
        "pci:0000:3b:00.1x",
        "pci:0000:3b:00.1,",
        "pci:0000:3b:00.1,server",
        "pci:0000:3b:00.1,=1",
        "pci:0000:3b:00.1,a=",
        "pci:0000:3b:00.1,a=1,",
        "pci:0000:3b:00.1,a= 1",
        "vmbus:0000:3b:00.1",
        "vmbus:7a08391f-f5a0-4ac0-9802-d13fd964f8d",
        "vmbus:7a08391f-f5a0-4ac0-9802_d13fd964f8df",
    };
    char err[PORT_SPEC_ERROR_SIZE];
    struct port_spec spec;
    for (size_t i = 0; i < count_of(rows); i++) {
        err[0] = '\0';
        assert_false(port_spec_parse(rows[i], &spec, err));
        assert_non_null(strstr(err, "nic \""));
    }
    char longer[400];
    memset(longer, 'x', sizeof(longer) - 1);
    memcpy(longer, "vhost:", 6);
    longer[sizeof(longer) - 1] = '\0';
    assert_false(port_spec_parse(longer, &spec, err));
    memcpy(longer, "pci:0000:3b:00.1,x=", 19);
    assert_false(port_spec_parse(longer, &spec, err));
    longer[19 + PORT_SPEC_ARGS_SIZE - 3] = '\0';
    assert_true(port_spec_parse(longer, &spec, err));
    assert_int_equal(strlen(spec.args), PORT_SPEC_ARGS_SIZE - 1);
}

static void test_mac(void **state)
{
    uint8_t mac[6];
    uint8_t other[6];
    assert_true(port_mac_parse("02:00:5e:10:00:ff", mac));
    assert_memory_equal(mac, "\x02\x00\x5e\x10\x00\xff", 6);
    assert_false(port_mac_parse("01:00:5e:10:00:ff", mac));
    assert_false(port_mac_parse("00:00:00:00:00:00", mac));
    assert_false(port_mac_parse("02:00:5e:10:00", mac));
    assert_false(port_mac_parse("02:00:5e:10:00:ff:00", mac));
    assert_false(port_mac_parse("2:0:5e:10:0:ff", mac));
    assert_false(port_mac_parse("", mac));

    port_mac_derive("10.77.0.1/24 tap:sw0", mac);
    assert_int_equal(mac[0], 0x02);
    port_mac_derive("10.77.0.1/24 tap:sw0", other);
    assert_memory_equal(mac, other, 6);
    port_mac_derive("10.77.0.2/24 tap:sw0", other);
    assert_memory_not_equal(mac, other, 6);
}

static void test_devargs(void **state)
{
    static const uint8_t mac[6] = {2, 0, 0, 0, 0, 1};
    struct port_device device = {.mac = mac, .queue_count = 2, .mtu = 1500};
    struct port_spec spec;
    char err[PORT_SPEC_ERROR_SIZE];
    char args[512];
    assert_true(port_spec_parse("virtio-user:/v,server", &spec, err));
    assert_true(port_spec_devargs(&spec, &device, args, sizeof(args)));
    assert_string_equal(args, "path=/v,mac=02:00:00:00:00:01,queues=2,queue_size=1024,server=1");
    assert_true(port_spec_parse("tap:sw0", &spec, err));
    assert_true(port_spec_devargs(&spec, &device, args, sizeof(args)));
    assert_string_equal(args, "iface=sw0");
    assert_false(port_spec_devargs(&spec, &device, args, 4));

    /* A slot of the ring always holds the frame and its headers. */
    assert_int_equal(port_spec_ring_frame_bytes(1500), 2048);
    assert_int_equal(port_spec_ring_frame_bytes(1920), 2048);
    assert_int_equal(port_spec_ring_frame_bytes(1921), 4096);
    assert_int_equal(port_spec_ring_frame_bytes(9000), 16384);
}

static void test_bond(void **state)
{
    struct port_spec spec;
    char err[PORT_SPEC_ERROR_SIZE];
    assert_true(port_spec_parse(
        "bond:pci:3b:00.0,a=1,b=[x:1,y:2],pci:0000:3B:00.1,mac=02:00:00:00:00:01,mode=lacp", &spec,
        err));
    assert_int_equal(spec.bond, PORT_BOND_LACP);
    assert_int_equal(port_spec_member_count(&spec), 2);
    const struct port_spec first = port_spec_member(&spec, 0), second = port_spec_member(&spec, 1);
    assert_string_equal(first.target, "0000:3b:00.0");
    assert_string_equal(first.args, "a=1,b=[x:1,y:2]");
    assert_string_equal(second.target, "0000:3b:00.1");
    assert_string_equal(second.args, "mac=02:00:00:00:00:01");
    assert_int_equal(port_spec_member_count(&second), 1);

    const struct port_device device = {.queue_count = 1, .mtu = 1500};
    assert_true(port_spec_parse("bond:af_packet:a,af_packet:b,mode=active-backup", &spec, err));
    assert_int_equal(spec.bond, PORT_BOND_ACTIVE_BACKUP);
    const struct port_spec one = port_spec_member(&spec, 1);
    assert_int_equal(port_spec_locked_bytes(&spec, &device),
                     2 * port_spec_locked_bytes(&one, &device));
}

static void test_bad_bond(void **state)
{
    static const char *const cases[][2] = {
        {"bond:", "must end with mode="},
        {"bond:af_packet:a,af_packet:b", "must end with mode="},
        {"bond:af_packet:a,af_packet:b,mode=balance-rr", "must end with mode="},
        {"bond:,mode=lacp", "exactly two members"},
        {"bond:af_packet:a,mode=lacp", "exactly two members"},
        {"bond:eth0,eth1,mode=lacp", "begin with af_packet: or pci:"},
        {"bond:eth0,af_packet:eth1,mode=lacp", "begin with af_packet: or pci:"},
        {"bond:af_packet:eth0,eth1,mode=lacp", "begin with af_packet: or pci:"},
        {"bond:af_packet:a,af_packet:b,af_packet:c,mode=lacp", "exactly two members"},
        {"bond:tap:a,tap:b,mode=lacp", "two pci ports or two af_packet ports"},
        {"bond:af_packet:a,pci:3b:00.0,mode=lacp", "two pci ports or two af_packet ports"},
        {"bond:pci:3b:00.0,pci:0000:3b:00.0,mode=lacp", "different devices"},
        {"bond:pci:3b:00.0,pci:3b:00.1,lro,mode=lacp", "option lro"},
        {"bond:pci:3b:00.0,pci:3b,mode=lacp", "expected a PCI address"},
        {"bond:bond:a,af_packet:b,mode=lacp", "must be tap:NAME"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct port_spec spec;
        char err[PORT_SPEC_ERROR_SIZE] = "";
        if (port_spec_parse(cases[i][0], &spec, err) || strstr(err, cases[i][1]) == NULL)
            fail_msg("%s: \"%s\"", cases[i][0], err);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),     cmocka_unit_test(test_bad), cmocka_unit_test(test_bond),
        cmocka_unit_test(test_bad_bond), cmocka_unit_test(test_mac), cmocka_unit_test(test_devargs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
