#include "port_standby.h"
#include <dirent.h>
#include <fcntl.h>
#include <linux/if_packet.h>
#include <linux/if_tun.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>
#include "port_relay.h"
#include "port_tap.h"

#define DISMISS_WAIT_S 1
#define MACS_BYTES 12
#define TAG_BYTES 4
#define VLAN_ID 0x0fff

/* A packet socket with protocol 0 can send but receives nothing. */
static int packet_open(const char *name)
{
    struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = (int)if_nametoindex(name)};
    int fd = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && to.sll_ifindex != 0 && bind(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
        return fd;
    if (fd >= 0)
        close(fd);
    return -1;
}

int port_standby_open(const struct port_spec *spec)
{
    port_standby_dismiss(spec); /* the guard of a node that died while this one was starting */
    if (port_relay_is_needed(spec))
        return -1;
    return spec->kind == PORT_KIND_TAP ? tap_open_detached(spec->target, true)
                                       : packet_open(spec->target);
}

int port_standby_node_queues(const struct port_spec *spec, int fds[PORT_TAP_QUEUES_MAX])
{
    int count = 0;
    DIR *all = spec->kind == PORT_KIND_TAP ? opendir("/proc/self/fd") : NULL;
    for (struct dirent *entry; all != NULL && (entry = readdir(all)) != NULL;) {
        struct ifreq is = {0};
        int fd = atoi(entry->d_name);
        if (count < PORT_TAP_QUEUES_MAX && entry->d_name[0] != '.' && fd != dirfd(all) &&
            ioctl(fd, TUNGETIFF, &is) == 0 && strncmp(is.ifr_name, spec->target, IFNAMSIZ) == 0)
            fds[count++] = fd;
    }
    if (all != NULL)
        closedir(all);
    return count;
}

void port_standby_silence(const int *fds, int count)
{
    struct ifreq detach = {.ifr_flags = IFF_DETACH_QUEUE};
    for (int i = 0; i < count; i++)
        (void)ioctl(fds[i], TUNSETQUEUE, &detach);
}

/* Uses promiscuous mode, because the node's MAC may differ from the interface's. */
static bool packet_take(int fd, struct sockaddr_ll *from)
{
    struct packet_mreq all = {.mr_ifindex = from->sll_ifindex, .mr_type = PACKET_MR_PROMISC};
    int one = 1;
    from->sll_protocol = __builtin_bswap16(ETH_P_ALL);
    return setsockopt(fd, SOL_PACKET, PACKET_AUXDATA, &one, sizeof(one)) == 0 &&
           bind(fd, (struct sockaddr *)from, sizeof(*from)) == 0 &&
           setsockopt(fd, SOL_PACKET, PACKET_ADD_MEMBERSHIP, &all, sizeof(all)) == 0;
}

bool port_standby_take(struct port_standby *standby, int fd)
{
    struct ifreq attach = {.ifr_flags = IFF_ATTACH_QUEUE};
    struct sockaddr_ll from;
    socklen_t len = sizeof(from);
    standby->fd = fd;
    standby->is_tap = getsockname(fd, (struct sockaddr *)&from, &len) != 0;
    standby->prefix_bytes = standby->is_tap ? tap_prefix_bytes(fd) : 0;
    if (!standby->is_tap)
        return packet_take(fd, &from);
    (void)tap_receive_offloads_set(fd, false); /* the dead node has left them on */
    return ioctl(fd, TUNSETQUEUE, &attach) == 0;
}

void port_standby_send(const struct port_standby *standby, const uint8_t *frame, size_t len)
{
    port_standby_send_tagged(standby, frame, len, standby->vlan);
}

void port_standby_send_tagged(const struct port_standby *standby, const uint8_t *frame, size_t len,
                              uint16_t control)
{
    if (standby->relay != NULL) {
        port_relay_send(standby->relay, frame, len, control);
        return;
    }
    uint8_t prefix[TAP_PREFIX_BYTES_MAX] = {0};
    uint8_t tag[TAG_BYTES] = {0x81, 0x00, (uint8_t)(control >> 8), (uint8_t)control};
    uint8_t *bytes = (void *)(uintptr_t)frame;
    struct iovec part[] = {{prefix, standby->prefix_bytes},
                           {bytes, MACS_BYTES},
                           {tag, (control & VLAN_ID) == 0 ? 0 : TAG_BYTES},
                           {bytes + MACS_BYTES, len - MACS_BYTES}};
    /* If the queue is full the frame is dropped, as on a real link. */
    (void)!writev(standby->fd, part, 4);
}

static ssize_t tap_read(const struct port_standby *standby, uint8_t *frame, size_t size)
{
    uint8_t prefix[TAP_PREFIX_BYTES_MAX];
    struct iovec part[] = {{prefix, standby->prefix_bytes}, {frame, size}};
    ssize_t len = readv(standby->fd, part, 2) - (ssize_t)standby->prefix_bytes;
    return len < (ssize_t)size ? len : (ssize_t)size;
}

/* On a packet socket, the kernel usually strips the VLAN tag and reports it as auxiliary data. */
static ssize_t packet_read(int fd, uint8_t *frame, size_t size, uint16_t *vlan)
{
    struct tpacket_auxdata more;
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(more))];
    } control;
    struct iovec part = {frame, size};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t len = recvmsg(fd, &message, 0);
    if (len <= 0 || message.msg_controllen < CMSG_LEN(sizeof(more)))
        return len;
    memcpy(&more, CMSG_DATA(&control.header), sizeof(more));
    if (more.tp_status & TP_STATUS_VLAN_VALID)
        *vlan = more.tp_vlan_tci & VLAN_ID;
    return len;
}

/* Strips the VLAN tag, if any, and returns the new frame length. */
static size_t tag_take(uint8_t *frame, size_t len, uint16_t *vlan)
{
    const uint8_t *tag = frame + MACS_BYTES;
    if (len <= MACS_BYTES + TAG_BYTES || tag[0] != 0x81 || tag[1] != 0)
        return len;
    *vlan = (uint16_t)((tag[2] << 8 | tag[3]) & VLAN_ID);
    memmove(frame + MACS_BYTES, tag + TAG_BYTES, len - MACS_BYTES - TAG_BYTES);
    return len - TAG_BYTES;
}

size_t port_standby_receive_any(const struct port_standby *standby, uint8_t *frame, size_t size,
                                uint16_t *vlan)
{
    *vlan = 0;
    if (standby->relay != NULL)
        return port_relay_receive(standby->relay, frame, size, vlan);
    ssize_t len = standby->is_tap ? tap_read(standby, frame, size)
                                  : packet_read(standby->fd, frame, size, vlan);
    return len <= 0 ? 0 : tag_take(frame, (size_t)len, vlan);
}

size_t port_standby_receive(const struct port_standby *standby, uint8_t *frame, size_t size)
{
    for (;;) {
        uint16_t vlan;
        size_t len = port_standby_receive_any(standby, frame, size, &vlan);
        if (len == 0 || vlan == standby->vlan)
            return len;
    }
}

bool port_standby_exists(const struct port_standby *standby)
{
    struct ifreq request = {0};
    struct sockaddr_ll at;
    socklen_t len = sizeof(at);
    if (standby->relay != NULL)
        return port_relay_works(standby->relay);
    if (standby->is_tap)
        return ioctl(standby->fd, TUNGETIFF, &request) == 0;
    return getsockname(standby->fd, (struct sockaddr *)&at, &len) == 0 && at.sll_ifindex > 0;
}

/* Builds an abstract socket address. Like interface names, these are scoped to the network
 * namespace. */
static socklen_t name_of(const struct port_spec *spec, struct sockaddr_un *name)
{
    *name = (struct sockaddr_un){.sun_family = AF_UNIX};
    int len = snprintf(name->sun_path + 1, sizeof(name->sun_path) - 1, "slotwire-guard/%s:%.64s",
                       port_kind_get(spec->kind)->word, spec->target);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len);
}

int port_standby_listen(const struct port_spec *spec)
{
    struct sockaddr_un name;
    socklen_t len = name_of(spec, &name);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (struct sockaddr *)&name, len) == 0 && listen(fd, 1) == 0)
        return fd;
    if (fd >= 0)
        close(fd);
    return -1;
}

bool port_standby_accept(int listener)
{
    struct ucred peer;
    socklen_t len = sizeof(peer);
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    bool known = fd >= 0 && getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0;
    if (known && (peer.uid == 0 || peer.uid == geteuid()))
        return true; /* fd stays open: the peer sees EOF when this process exits */
    if (fd >= 0)
        close(fd);
    return false;
}

void port_standby_dismiss(const struct port_spec *spec)
{
    struct sockaddr_un name;
    struct timeval timeout = {.tv_sec = DISMISS_WAIT_S};
    char byte;
    socklen_t len = name_of(spec, &name);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)); /* bounds connect() */
    if (connect(fd, (struct sockaddr *)&name, len) == 0)
        (void)!read(fd, &byte, 1);
    close(fd);
}
