#include "port_tap.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>

#define SEGMENTS_MAX 64

struct prefix {
    struct tun_pi info;
    struct virtio_net_hdr net; /* in host byte order */
};

_Static_assert(sizeof(struct prefix) == TAP_PREFIX_BYTES_MAX, "no padding");

int tap_open_detached(const char *name, bool header)
{
    struct ifreq attach = {.ifr_flags = IFF_TAP | IFF_MULTI_QUEUE | (header ? IFF_VNET_HDR : 0)};
    struct ifreq detach = {.ifr_flags = IFF_DETACH_QUEUE};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -1;
    memcpy(attach.ifr_name, name, IFNAMSIZ);
    if (ioctl(fd, TUNSETIFF, &attach) == 0 && ioctl(fd, TUNSETQUEUE, &detach) == 0)
        return fd;
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}

size_t tap_prefix_bytes(int fd)
{
    struct ifreq is = {0};
    bool header = ioctl(fd, TUNGETIFF, &is) == 0 && (is.ifr_flags & IFF_VNET_HDR);
    return header ? sizeof(struct prefix) : sizeof(struct tun_pi);
}

/* Without TUN_F_TSO_ECN, the kernel segments a packet that has CWR set. */
bool tap_receive_offloads_set(int fd, bool on)
{
    return ioctl(fd, TUNSETOFFLOAD, on ? TUN_F_CSUM | TUN_F_TSO4 | TUN_F_TSO6 : 0ul) == 0;
}

bool tap_queue_init(struct tap_queue *tap, int fd)
{
    const int header_bytes = sizeof(struct virtio_net_hdr);
    *tap = (struct tap_queue){.fd = fd, .missing = TAP_RX_MBUFS};
    tap->header = tap_prefix_bytes(fd) == sizeof(struct prefix);
    if (!tap->header)
        return true;
    /* The driver has asked for a signal per frame, which only its own receive function needs. A
     * persistent interface may have kept another header size from its last user. */
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && fcntl(fd, F_SETFL, flags & ~O_ASYNC) == 0 &&
           ioctl(fd, TUNSETVNETHDRSZ, &header_bytes) == 0;
}

void tap_queue_fini(struct tap_queue *tap)
{
    rte_pktmbuf_free_bulk(tap->ready + tap->missing, TAP_RX_MBUFS - tap->missing);
    tap->missing = TAP_RX_MBUFS;
}

/* --- receiving --- */

static bool buffers_refill(struct tap_queue *tap, struct rte_mempool *pool)
{
    if (rte_pktmbuf_alloc_bulk(pool, tap->ready, tap->missing) != 0) {
        tap->rx_no_buffer++;
        return false;
    }
    for (unsigned i = 0; i < tap->missing; i++)
        tap->parts[1 + i] = (struct iovec){rte_pktmbuf_mtod(tap->ready[i], void *),
                                           rte_pktmbuf_tailroom(tap->ready[i])};
    tap->missing = 0;
    return true;
}

/* Chains the first ready mbufs, which hold len > 0 bytes. */
static struct rte_mbuf *frame_take(struct tap_queue *tap, uint32_t len)
{
    struct rte_mbuf *frame = tap->ready[0];
    unsigned used = 0;
    frame->pkt_len = len;
    for (; len > 0; used++) {
        struct rte_mbuf *seg = tap->ready[used];
        seg->data_len = (uint16_t)RTE_MIN(len, tap->parts[1 + used].iov_len);
        len -= seg->data_len;
        seg->next = len > 0 ? tap->ready[used + 1] : NULL;
    }
    frame->nb_segs = (uint16_t)used;
    tap->missing = used;
    return frame;
}

static uint64_t checksum_state(const struct virtio_net_hdr *net)
{
    if (net->flags & VIRTIO_NET_HDR_F_NEEDS_CSUM)
        return RTE_MBUF_F_RX_L4_CKSUM_NONE;
    return net->flags & VIRTIO_NET_HDR_F_DATA_VALID ? RTE_MBUF_F_RX_L4_CKSUM_GOOD
                                                    : RTE_MBUF_F_RX_L4_CKSUM_UNKNOWN;
}

uint16_t tap_rx_burst(struct tap_queue *tap, struct rte_mempool *pool, struct rte_mbuf **frames,
                      uint16_t n)
{
    struct prefix prefix;
    uint16_t count = 0;
    uint32_t bytes = 0;
    while (count < n && bytes < TAP_RX_BURST_BYTES) {
        if (tap->missing > 0 && !buffers_refill(tap, pool))
            break;
        tap->parts[0] = (struct iovec){&prefix, sizeof(prefix)};
        ssize_t len = readv(tap->fd, tap->parts, 1 + TAP_RX_MBUFS) - (ssize_t)sizeof(prefix);
        if (len <= 0)
            break;
        /* The kernel returns the full length of a truncated frame. */
        if (unlikely((size_t)len > TAP_RX_MBUFS * tap->parts[1].iov_len ||
                     (prefix.info.flags & TUN_PKT_STRIP))) {
            tap->rx.errors++;
            break;
        }
        frames[count] = frame_take(tap, (uint32_t)len);
        frames[count++]->ol_flags = checksum_state(&prefix.net);
        bytes += (uint32_t)len;
    }
    tap->rx.packets += count;
    tap->rx.bytes += bytes;
    return count;
}

/* --- sending --- */

/* Linux expects the checksum of the pseudo-header with the length of the whole packet, also for
 * segmentation, where DPDK's convention omits the length. */
static void offloads_request(struct rte_mbuf *frame, struct virtio_net_hdr *net)
{
    bool ip4 = (frame->ol_flags & RTE_MBUF_F_TX_IPV4) != 0;
    const void *ip = rte_pktmbuf_mtod_offset(frame, const void *, frame->l2_len);
    uint16_t sum = ip4 ? rte_ipv4_phdr_cksum(ip, 0) : rte_ipv6_phdr_cksum(ip, 0);
    net->flags = VIRTIO_NET_HDR_F_NEEDS_CSUM;
    net->csum_start = (uint16_t)(frame->l2_len + frame->l3_len);
    net->csum_offset = offsetof(struct rte_tcp_hdr, cksum);
    memcpy(rte_pktmbuf_mtod_offset(frame, char *, net->csum_start + net->csum_offset), &sum,
           sizeof(sum));
    if (!(frame->ol_flags & RTE_MBUF_F_TX_TCP_SEG))
        return;
    net->gso_type = ip4 ? VIRTIO_NET_HDR_GSO_TCPV4 : VIRTIO_NET_HDR_GSO_TCPV6;
    net->gso_size = frame->tso_segsz;
    net->hdr_len = (uint16_t)(net->csum_start + frame->l4_len);
}

static ssize_t frame_write(const struct tap_queue *tap, struct rte_mbuf *frame)
{
    struct prefix prefix = {0};
    struct iovec part[SEGMENTS_MAX + 1];
    int count = 1;
    if (frame->nb_segs > SEGMENTS_MAX) {
        errno = EMSGSIZE;
        return -1;
    }
    if ((frame->ol_flags & RTE_MBUF_F_TX_TCP_SEG) ||
        (frame->ol_flags & RTE_MBUF_F_TX_L4_MASK) == RTE_MBUF_F_TX_TCP_CKSUM)
        offloads_request(frame, &prefix.net);
    part[0] = (struct iovec){&prefix, tap->header ? sizeof(prefix) : sizeof(prefix.info)};
    for (const struct rte_mbuf *seg = frame; seg != NULL; seg = seg->next)
        part[count++] = (struct iovec){rte_pktmbuf_mtod(seg, void *), rte_pktmbuf_data_len(seg)};
    return writev(tap->fd, part, count);
}

uint16_t tap_tx_burst(struct tap_queue *tap, struct rte_mbuf **frames, uint16_t n)
{
    uint16_t done = 0;
    for (; done < n; done++) {
        if (frame_write(tap, frames[done]) >= 0) {
            tap->tx.packets++;
            tap->tx.bytes += rte_pktmbuf_pkt_len(frames[done]);
        } else if (errno == EAGAIN || errno == EINTR || errno == ENOBUFS) {
            break;
        } else {
            tap->tx.errors++;
        }
        rte_pktmbuf_free(frames[done]);
    }
    return done;
}
