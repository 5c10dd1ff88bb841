/* Standby access to a dead node's port, in a private network namespace. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <arpa/inet.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include "port_claim.h"
#include "port_standby.h"
#include "test_netns.h"

#define WAIT_MS 5000

static const struct port_spec tap = {.kind = PORT_KIND_TAP, .target = "heir0"};
static const struct port_spec packet = {.kind = PORT_KIND_AF_PACKET, .target = "heir1"};

static void frame_make(uint8_t frame[60], uint8_t fill)
{
    memset(frame, fill, 60);
    memset(frame, 0xff, 6);
    memcpy(frame + 6, "\x02\x77\x00\x00\x00\x01\x88\xb5", 8);
}

/* Waits for the frame, skipping those that the kernel sends itself. */
static bool receives(const struct port_standby *standby, const uint8_t want[60])
{
    struct pollfd waits = {.fd = standby->fd, .events = POLLIN};
    uint8_t got[2048];
    while (poll(&waits, 1, WAIT_MS) == 1) {
        size_t len = port_standby_receive(standby, got, sizeof(got));
        if (len == 60 && memcmp(got, want, 60) == 0)
            return true;
    }
    return false;
}

static void sends_and_receives(struct port_standby *standby, const char *peer)
{
    uint8_t frame[60], got[2048];
    int kernel = test_raw_open(peer);
    frame_make(frame, 1);
    port_standby_send(standby, frame, sizeof(frame));
    assert_int_equal(test_raw_receive(kernel, got, sizeof(got), WAIT_MS), sizeof(frame));
    assert_memory_equal(got, frame, sizeof(frame));
    frame_make(frame, 2);
    test_raw_send(kernel, frame, sizeof(frame));
    assert_true(receives(standby, frame));
    close(kernel);
}

static void test_standby_queue_keeps_the_tap(void **state)
{
    struct port_standby standby = {0};
    int first = port_standby_open(&tap); /* creates the interface, like the driver */
    assert_true(first >= 0);
    test_run("ip link set heir0 up");
    int second = port_standby_open(&tap);
    close(first);
    assert_int_not_equal(if_nametoindex("heir0"), 0);
    assert_true(port_standby_take(&standby, second));
    assert_true(standby.is_tap);
    sends_and_receives(&standby, "heir0");
    close(second);
    assert_int_equal(if_nametoindex("heir0"), 0);
}

/* The kernel spreads flows over the queues. */
static void test_queues_of_the_dead_get_no_frames(void **state)
{
    enum { FLOWS = 64 };
    int rivals[PORT_TAP_QUEUES_MAX], received = 0;
    struct port_standby dead = {0}, standby = {0};
    uint8_t got[2048];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = inet_addr("10.99.0.2")};
    assert_true(port_standby_take(&dead, port_standby_open(&tap)));
    assert_int_equal(port_standby_node_queues(&packet, rivals), 0);
    assert_int_equal(port_standby_node_queues(&tap, rivals), 1);
    assert_int_equal(rivals[0], dead.fd);
    assert_true(port_standby_take(&standby, port_standby_open(&tap)));
    port_standby_silence(rivals, 1);
    test_run("ip link set heir0 up && ip addr add 10.99.0.1/24 dev heir0");
    test_run("ip neigh replace 10.99.0.2 lladdr 02:77:00:00:00:02 nud permanent dev heir0");
    int kernel = socket(AF_INET, SOCK_DGRAM, 0);
    for (int i = 0; i < FLOWS; i++) {
        to.sin_port = htons((uint16_t)(1000 + i));
        assert_int_equal(sendto(kernel, "", 1, 0, (struct sockaddr *)&to, sizeof(to)), 1);
    }
    struct pollfd waits = {.fd = standby.fd, .events = POLLIN};
    while (received < FLOWS && poll(&waits, 1, WAIT_MS) == 1)
        received +=
            port_standby_receive(&standby, got, sizeof(got)) == 14 + 20 + 8 + 1 && got[23] == 17;
    assert_int_equal(received, FLOWS);
    close(kernel);
    close(standby.fd);
    close(dead.fd);
}

static void test_packet_socket_receives_only_once_taken(void **state)
{
    struct port_standby standby = {0};
    uint8_t frame[60], got[2048];
    test_run("ip link add heir1 type veth peer name peer1");
    test_run("ip link set heir1 up && ip link set peer1 up");
    int fd = port_standby_open(&packet);
    int kernel = test_raw_open("peer1");
    frame_make(frame, 3);
    test_raw_send(kernel, frame, sizeof(frame));
    close(kernel);
    standby = (struct port_standby){.fd = fd};
    assert_int_equal(port_standby_receive(&standby, got, sizeof(got)), 0);
    assert_true(port_standby_take(&standby, fd));
    assert_false(standby.is_tap);
    sends_and_receives(&standby, "peer1");
    close(fd);
}

/* Exchanges frames of VLAN 7 and other VLANs between the port and its peer interface. */
static void vlan_exchange(const struct port_spec *spec, const char *peer)
{
    struct port_spec other_side = {.kind = PORT_KIND_AF_PACKET};
    struct port_standby standby = {.vlan = 7}, far[] = {{.vlan = 0}, {.vlan = 8}, {.vlan = 7}};
    uint8_t frame[60], got[2048];
    snprintf(other_side.target, sizeof(other_side.target), "%s", peer);
    assert_true(port_standby_take(&standby, port_standby_open(spec)));
    test_run("ip link set %s up", peer);
    for (uint8_t i = 0; i < 3; i++) {
        assert_true(port_standby_take(&far[i], port_standby_open(&other_side)));
        frame_make(frame, i);
        port_standby_send(&far[i], frame, sizeof(frame));
    }
    /* Frames arrive in order, so a wrongly accepted one would be first. */
    struct pollfd waits = {.fd = standby.fd, .events = POLLIN};
    size_t len = 0;
    while (len != sizeof(frame) && poll(&waits, 1, WAIT_MS) == 1)
        len = port_standby_receive(&standby, got, sizeof(got));
    assert_int_equal(len, sizeof(frame));
    assert_memory_equal(got, frame, sizeof(frame));
    frame_make(frame, 9);
    port_standby_send(&standby, frame, sizeof(frame));
    assert_true(receives(&far[2], frame));
    for (int i = 0; i < 3; i++) {
        while ((len = port_standby_receive(&far[i], got, sizeof(got))) > 0)
            assert_true(len != sizeof(frame) || memcmp(got, frame, len) != 0);
        close(far[i].fd);
    }
    close(standby.fd);
}

static void test_a_vlan(void **state)
{
    vlan_exchange(&tap, "heir0");
    vlan_exchange(&packet, "peer1");
}

static void test_the_next_node_gets_the_port(void **state)
{
    int ready[2], status;
    char byte;
    port_standby_dismiss(&tap); /* there is no guard yet */
    assert_int_equal(pipe(ready), 0);
    pid_t child = fork();
    if (child == 0) {
        int port = port_standby_open(&tap);
        struct pollfd asked = {.fd = port_standby_listen(&tap), .events = POLLIN};
        (void)!write(ready[1], "", 1);
        bool in_time = poll(&asked, 1, WAIT_MS) == 1 && port_standby_accept(asked.fd);
        close(port);
        _exit(in_time ? 0 : 1);
    }
    assert_int_equal(read(ready[0], &byte, 1), 1);
    assert_int_not_equal(if_nametoindex("heir0"), 0);
    port_standby_dismiss(&packet); /* another port */
    assert_int_not_equal(if_nametoindex("heir0"), 0);
    port_standby_dismiss(&tap);
    assert_int_equal(if_nametoindex("heir0"), 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static void test_other_ports_have_no_standby(void **state)
{
    struct port_spec pci = {.kind = PORT_KIND_PCI, .target = "0000:00:04.0"};
    assert_int_equal(port_standby_open(&pci), -1);
}

static void test_claims_cover_the_same_device_only(void **state)
{
    const struct port_spec bond = {.kind = PORT_KIND_AF_PACKET,
                                   .bond = PORT_BOND_LACP,
                                   .target = "first",
                                   .second_target = "second"};
    const struct port_spec member = {.kind = PORT_KIND_AF_XDP, .target = "second"};
    int dead = port_claim_take(&bond, PORT_CLAIM_NODE);
    assert_true(dead >= 0);
    assert_false(port_claim_exists(&bond, PORT_CLAIM_NODE, dead));
    assert_true(port_claim_exists(&member, PORT_CLAIM_NODE, -1));
    assert_false(port_claim_exists(&member, PORT_CLAIM_RELAY, -1));
    assert_false(port_claim_exists(&packet, PORT_CLAIM_NODE, -1));
    int next = port_claim_take(&member, PORT_CLAIM_NODE);
    assert_true(port_claim_exists(&bond, PORT_CLAIM_NODE, dead));
    close(next);
    assert_false(port_claim_exists(&bond, PORT_CLAIM_NODE, dead));
    close(dead);
}

int main(void)
{
    test_netns_enter();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_standby_queue_keeps_the_tap),
        cmocka_unit_test(test_queues_of_the_dead_get_no_frames),
        cmocka_unit_test(test_packet_socket_receives_only_once_taken),
        cmocka_unit_test(test_a_vlan),
        cmocka_unit_test(test_the_next_node_gets_the_port),
        cmocka_unit_test(test_other_ports_have_no_standby),
        cmocka_unit_test(test_claims_cover_the_same_device_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
