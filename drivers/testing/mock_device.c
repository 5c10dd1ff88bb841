/* Creates mock NICs in place of the devices that the nic directive names, runs their wires, and
 * follows which thread may call them. */
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_alarm.h>
#include <rte_arp.h>
#include <rte_eth_ring.h>
#include <rte_ring.h>
#include "beside.h"
#include "check.h"
#include "eal_args.h"
#include "mock_nic.h"
#include "port_probe.h"
#include "dpdk_port_name.h"

#define WIRE_QUEUE_FRAMES 10000

/* Exported by DPDK, but not declared in an installed header. */
struct rte_eth_dev *rte_eth_dev_allocated(const char *name);
int rte_eth_dev_callback_process(struct rte_eth_dev *dev, enum rte_eth_event_type event, void *ret);

#define WRAP(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

pthread_mutex_t mock_lock = PTHREAD_MUTEX_INITIALIZER;
/* Written only before the lcores start. */
static struct mock_nic *nics[PORT_BOND_MEMBERS];
static int nic_count;
static unsigned lcores_launched; /* 0 before the launch and after the join */

struct mock_nic *mock_nic_find(uint16_t port_id)
{
    for (int i = 0; i < nic_count; i++)
        if (nics[i]->port_id == port_id)
            return nics[i];
    return NULL;
}

void mock_violation(const struct mock_nic *nic, const char *format, ...)
{
    char what[200], text[300];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof(what), format, args);
    va_end(args);
    snprintf(text, sizeof(text), "mock NIC %s: contract violation: %s", nic->is.name, what);
    check_failed(__FILE__, __LINE__, text);
}

bool mock_lcores_run(void)
{
    return lcores_launched != 0;
}

void mock_queue_check(const struct mock_queue *q, const char *call)
{
    MOCK_REQUIRE(q->nic, q->nic->started, "%s on a stopped device", call);
    MOCK_REQUIRE(q->nic, q->id < q->nic->queue_count, "%s on an unknown queue", call);
    MOCK_REQUIRE(q->nic, lcores_launched == 0 || rte_lcore_id() == q->id + 1u,
                 "%s on queue %u by another thread than its lcore", call, q->id);
}

void mock_control_check(const struct mock_nic *nic, const char *call)
{
    if (lcores_launched == 0)
        return;
    MOCK_REQUIRE(nic, gettid() != getpid(), "%s, which can block, on the control thread", call);
    MOCK_REQUIRE(nic, rte_lcore_id() == 0 || rte_lcore_id() > lcores_launched,
                 "%s, which can block, on an lcore", call);
}

/* ---- the wire ---- */

static int wire_open(const char *args, unsigned *index)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    const char *setting = strstr(args, "wire=");
    if (setting == NULL || sscanf(setting, "wire=%15[^,]", request.ifr_name) != 1)
        return -1;
    int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
    int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool opened = fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0;
    *index = if_nametoindex(request.ifr_name);
    request.ifr_qlen = WIRE_QUEUE_FRAMES;
    (void)ioctl(control, SIOCSIFTXQLEN, &request);
    close(control);
    if (!opened && fd >= 0)
        close(fd);
    return opened ? fd : -1;
}

bool mock_wire_mtu_set(const struct mock_nic *nic, uint16_t mtu)
{
    struct ifreq request = {.ifr_mtu = mtu};
    int control = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool set = if_indextoname(nic->wire_index, request.ifr_name) != NULL &&
               ioctl(control, SIOCSIFMTU, &request) == 0;
    close(control);
    return set;
}

static void event_raise(const struct mock_nic *nic, uint64_t event)
{
    char name[RTE_ETH_NAME_MAX_LEN];
    if (event != 0 && dpdk_port_name(nic->port_id, name))
        rte_eth_dev_callback_process(rte_eth_dev_allocated(name), (enum rte_eth_event_type)event,
                                     NULL);
}

/* Runs on EAL's interrupt thread, like virtio_notify_peers(). */
static void peers_notify(void *arg)
{
    struct mock_nic *nic = arg;
    struct rte_mbuf *rarp = rte_net_make_rarp_packet(nic->queue[0].pool, &nic->mac);
    MOCK_REQUIRE(nic, rarp == NULL, "the interrupt thread would transmit on an lcore's queue");
}

static void *wire_run(void *arg)
{
    struct mock_nic *nic = arg;
    uint8_t frame[MOCK_FRAME_MAX + 1];
    for (ssize_t len; (len = read(nic->wire_fd, frame, MOCK_FRAME_MAX)) >= 0 || errno == EINTR;) {
        if (len < 18)
            continue;
        frame[len] = '\0';
        pthread_mutex_lock(&mock_lock);
        if (mock_get16(frame + 12) == MOCK_CONTROL_TYPE)
            CHECK(mock_profile_apply(&nic->is, (const char *)frame + 14));
        else
            mock_rx_frame(nic, frame, (uint32_t)len);
        if (nic->is.migrated && nic->started && mock_has_interrupts(nic))
            CHECK(rte_eal_alarm_set(1, peers_notify, nic) == 0);
        nic->is.migrated = 0;
        uint64_t event = nic->is.raise_event;
        nic->is.raise_event = 0;
        if (event == RTE_ETH_EVENT_INTR_RMV && !nic->conf.intr_conf.rmv)
            event = 0;
        pthread_mutex_unlock(&mock_lock);
        event_raise(nic, event);
    }
    return NULL;
}

/* ---- the device in the machine ---- */

static bool is_mock(const struct port_spec *spec)
{
    return strstr(spec->args, "profile=") != NULL;
}

static uint16_t ring_port_new(int number)
{
    char name[16];
    struct rte_ring *rings[MOCK_RING_PORT_QUEUES];
    snprintf(name, sizeof(name), "mock%d", number);
    rings[0] = rte_ring_create(name, 2, SOCKET_ID_ANY, 0);
    for (int i = 1; i < MOCK_RING_PORT_QUEUES; i++)
        rings[i] = rings[0];
    CHECK(rings[0] != NULL);
    int id =
        rte_eth_from_rings(name, rings, MOCK_RING_PORT_QUEUES, rings, MOCK_RING_PORT_QUEUES, 0);
    CHECK(id >= 0);
    return (uint16_t)id;
}

WRAP(bool, port_probe, const struct port_spec *spec, uint16_t mtu, char err[PROBE_ERROR_SIZE])
{
    struct mock_profile is = {0};
    unsigned wire_index = 0;
    if (!is_mock(spec))
        return __real_port_probe(spec, mtu, err);
    int wire_fd = mock_profile_apply(&is, spec->args) ? wire_open(spec->args, &wire_index) : -1;
    if (wire_fd < 0) {
        snprintf(err, PROBE_ERROR_SIZE, "mock NIC: bad settings, or no wire: %s", spec->args);
        return false;
    }
    struct mock_nic *nic = calloc(1, sizeof(*nic));
    if (nic == NULL || nic_count == PORT_BOND_MEMBERS)
        abort();
    nic->is = is;
    nic->wire_fd = wire_fd;
    nic->wire_index = wire_index;
    uint16_t host_mtu = is.host_mtu != 0 ? (uint16_t)is.host_mtu : mtu;
    CHECK(mock_wire_mtu_set(nic, host_mtu));
    nic->mtu = is.shares_mtu ? host_mtu : RTE_ETHER_MTU;
    nic->port_id = ring_port_new(nic_count);
    snprintf(nic->address, sizeof(nic->address), "%s", spec->target);
    port_mac_derive(spec->target, nic->mac.addr_bytes);
    CHECK(rte_eth_dev_mac_addr_add(nic->port_id, &nic->mac, 0) == 0); /* for the bonding driver */
    for (uint16_t i = 0; i < MOCK_QUEUES_MAX; i++) {
        nic->queue[i].nic = nic;
        nic->queue[i].id = i;
        nic->queue[i].interrupt_fd = -1;
        nic->queue_data[i] = &nic->queue[i];
    }
    nics[nic_count++] = nic;
    CHECK(beside_start(NULL, wire_run, nic));
    return true;
}

WRAP(const char *, eal_device_driver, const struct port_spec *spec)
{
    struct mock_profile is = {0};
    return is_mock(spec) && mock_profile_apply(&is, spec->args) ? is.driver
                                                                : __real_eal_device_driver(spec);
}

WRAP(bool, port_arguments_check, const struct port_spec *spec, char err[PROBE_ERROR_SIZE])
{
    return is_mock(spec) || __real_port_arguments_check(spec, err);
}

WRAP(int, rte_eth_dev_get_port_by_name, const char *name, uint16_t *id)
{
    for (int i = 0; i < nic_count; i++) {
        if (strcmp(name, nics[i]->address) == 0) {
            *id = nics[i]->port_id;
            return 0;
        }
    }
    return __real_rte_eth_dev_get_port_by_name(name, id);
}

WRAP(ssize_t, readlink, const char *path, char *target, size_t size)
{
    for (int i = 0; i < nic_count; i++)
        if (strstr(path, nics[i]->address) != NULL && strstr(path, "/driver") != NULL)
            return snprintf(target, size, nics[i]->is.uio ? "../uio_pci_generic" : "../vfio-pci");
    return __real_readlink(path, target, size);
}

/* EAL must not open a real device, even if one has the mock's address. */
WRAP(int, rte_eal_init, int count, char **args)
{
    static char *kept[EAL_ARGS_MAX + 2], no_pci[] = "--no-pci", iova[] = "--iova-mode=va";
    int kept_count = 0;
    bool has_no_pci = false;
    for (int i = 0; i < count; i++) {
        has_no_pci |= strcmp(args[i], no_pci) == 0;
        if (i + 1 < count && strstr(args[i + 1], "profile=") != NULL)
            i++;
        else
            kept[kept_count++] = args[i];
    }
    if (kept_count < count)
        kept[kept_count++] = iova;
    if (!has_no_pci)
        kept[kept_count++] = no_pci;
    return __real_rte_eal_init(kept_count, kept);
}

WRAP(void, eal_lcore_launch, const struct eal *eal, int index, int (*run)(void *), void *arg)
{
    pthread_mutex_lock(&mock_lock);
    lcores_launched = (unsigned)eal->lcore_count;
    pthread_mutex_unlock(&mock_lock);
    __real_eal_lcore_launch(eal, index, run, arg);
}

WRAP(void, eal_lcores_join, const struct eal *eal)
{
    __real_eal_lcores_join(eal);
    pthread_mutex_lock(&mock_lock);
    lcores_launched = 0;
    pthread_mutex_unlock(&mock_lock);
}

/* A buffer with several references counts as a fraction for each. */
static double buffers_held(const struct mock_queue *q)
{
    double held = q->posted_count + q->rx_buffers;
    for (uint32_t i = q->tx_freed; i != q->tx_tail; i++)
        for (struct rte_mbuf *m = q->packet[i % MOCK_RING_MAX].mbuf; m != NULL; m = m->next)
            held += 1.0 / rte_mbuf_refcnt_read(RTE_MBUF_DIRECT(m) ? m : rte_mbuf_from_indirect(m));
    return held;
}

/* Omits the buffers in the rings, so that packet_buffers_used shows leaks despite lazy freeing. */
WRAP(uint64_t, eal_buffers_used, const struct eal *eal)
{
    pthread_mutex_lock(&mock_lock);
    double used = (double)__real_eal_buffers_used(eal);
    for (int i = 0; i < nic_count; i++)
        for (int j = 0; j < nics[i]->queue_count; j++)
            used -= buffers_held(&nics[i]->queue[j]);
    pthread_mutex_unlock(&mock_lock);
    return used < 0 ? 0 : (uint64_t)(used + 0.5);
}
