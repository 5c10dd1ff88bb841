#include "port_tap.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "virtio_header.h"

#define SEGMENTS_MAX 64
#define FRAME_BYTES_MAX (65536 + 64) /* the largest IP packet and its link-layer headers */

struct prefix {
    struct tun_pi info;
    struct virtio_net_hdr net; /* in host byte order */
};

/* The queue holds one reference, and an mbuf that is attached holds another. Freeing the mbuf
 * decrements the count with release ordering, and buffer_choose() reads it with acquire ordering,
 * so the queue overwrites the bytes only after another lcore has finished reading them. */
struct tap_buffer {
    struct rte_mbuf_ext_shared_info shared;
    alignas(RTE_CACHE_LINE_SIZE) uint8_t bytes[FRAME_BYTES_MAX];
};

static_assert(sizeof(struct prefix) == TAP_PREFIX_BYTES_MAX, "no padding");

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

static void buffer_free(void *address, void *buffer)
{
    free(buffer);
}

static struct tap_buffer *buffer_new(void)
{
    struct tap_buffer *buffer = aligned_alloc(RTE_CACHE_LINE_SIZE, sizeof(*buffer));
    if (buffer != NULL)
        buffer->shared = (struct rte_mbuf_ext_shared_info){
            .free_cb = buffer_free, .fcb_opaque = buffer, .refcnt = 1};
    return buffer;
}

bool tap_queue_init(struct tap_queue *tap, int fd)
{
    const int header_bytes = sizeof(struct virtio_net_hdr);
    *tap = (struct tap_queue){.fd = fd};
    tap->header = tap_prefix_bytes(fd) == sizeof(struct prefix);
    if (!tap->header)
        return true;
    for (int i = 0; i < TAP_RX_BUFFERS; i++)
        if ((tap->buffers[i] = buffer_new()) == NULL)
            return false;
    /* The driver has asked for a signal per frame, which only its own receive function needs. A
     * persistent interface may have kept another header size from its last user. */
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && fcntl(fd, F_SETFL, flags & ~O_ASYNC) == 0 &&
           ioctl(fd, TUNSETVNETHDRSZ, &header_bytes) == 0;
}

void tap_queue_fini(struct tap_queue *tap)
{
    rte_pktmbuf_free(tap->ready);
    tap->ready = NULL;
    for (int i = 0; i < TAP_RX_BUFFERS; i++) {
        struct tap_buffer *buffer = tap->buffers[i];
        if (buffer != NULL && rte_mbuf_ext_refcnt_update(&buffer->shared, -1) == 0)
            free(buffer);
        tap->buffers[i] = NULL;
    }
}

/* --- receiving --- */

/* Returns the first free buffer, which is the most likely to be in the CPU cache. */
static struct tap_buffer *buffer_choose(const struct tap_queue *tap)
{
    int i = 0;
    while (i < TAP_RX_BUFFERS - 1 &&
           __atomic_load_n(&tap->buffers[i]->shared.refcnt, __ATOMIC_ACQUIRE) > 1)
        i++;
    return tap->buffers[i];
}

/* frame holds the first bytes, and buffer the others at their offset in the frame. */
static void frame_attach(struct rte_mbuf *frame, struct tap_buffer *buffer, uint16_t len)
{
    memcpy(buffer->bytes, rte_pktmbuf_mtod(frame, const void *), frame->data_len);
    rte_mbuf_ext_refcnt_update(&buffer->shared, 1);
    rte_pktmbuf_attach_extbuf(frame, buffer->bytes, RTE_BAD_IOVA, len, &buffer->shared);
    frame->data_len = len;
}

/* The same by copying into further mbufs. Returns false if there are none. */
static bool frame_extend(struct rte_mbuf *frame, const struct tap_buffer *buffer, uint32_t len)
{
    struct rte_mbuf *last = frame;
    for (uint32_t at = frame->data_len; at < len; at += last->data_len) {
        if ((last->next = rte_pktmbuf_alloc(frame->pool)) == NULL)
            return false;
        last = last->next;
        frame->nb_segs++;
        last->data_len = (uint16_t)RTE_MIN(len - at, (uint32_t)rte_pktmbuf_tailroom(last));
        memcpy(rte_pktmbuf_mtod(last, void *), buffer->bytes + at, last->data_len);
    }
    return true;
}

static uint64_t checksum_state(const struct virtio_net_hdr *net)
{
    if (net->flags & VIRTIO_NET_HDR_F_NEEDS_CSUM)
        return RTE_MBUF_F_RX_L4_CKSUM_NONE;
    return net->flags & VIRTIO_NET_HDR_F_DATA_VALID ? RTE_MBUF_F_RX_L4_CKSUM_GOOD
                                                    : RTE_MBUF_F_RX_L4_CKSUM_UNKNOWN;
}

/* Reads into tap->ready. Returns NULL if no frame is waiting, or if it had to be dropped. */
static struct rte_mbuf *frame_read(struct tap_queue *tap)
{
    struct prefix prefix;
    struct rte_mbuf *frame = tap->ready;
    struct tap_buffer *buffer = buffer_choose(tap);
    uint16_t room = rte_pktmbuf_tailroom(frame);
    struct iovec parts[] = {{&prefix, sizeof(prefix)},
                            {rte_pktmbuf_mtod(frame, void *), room},
                            {buffer->bytes + room, FRAME_BYTES_MAX - (size_t)room}};
    ssize_t len = readv(tap->fd, parts, RTE_DIM(parts)) - (ssize_t)sizeof(prefix);
    if (len <= 0)
        return NULL;
    tap->ready = NULL;
    frame->ol_flags = checksum_state(&prefix.net);
    frame->pkt_len = (uint32_t)len;
    frame->data_len = len < room ? (uint16_t)len : room;
    if (likely(len <= room))
        return frame;
    if (prefix.net.gso_type != VIRTIO_NET_HDR_GSO_NONE && len <= UINT16_MAX &&
        buffer != tap->buffers[TAP_RX_BUFFERS - 1]) {
        frame_attach(frame, buffer, (uint16_t)len);
        return frame;
    }
    /* The kernel returns the full length of a truncated frame. */
    if (len <= FRAME_BYTES_MAX && frame_extend(frame, buffer, (uint32_t)len))
        return frame;
    tap->rx.errors++;
    rte_pktmbuf_free(frame);
    return NULL;
}

uint16_t tap_rx_burst(struct tap_queue *tap, struct rte_mempool *pool, struct rte_mbuf **frames,
                      uint16_t n)
{
    uint16_t count = 0;
    uint32_t bytes = 0;
    while (count < n && bytes < TAP_RX_BURST_BYTES) {
        if (tap->ready == NULL && (tap->ready = rte_pktmbuf_alloc(pool)) == NULL) {
            tap->rx_no_buffer++;
            break;
        }
        if ((frames[count] = frame_read(tap)) == NULL)
            break;
        bytes += frames[count++]->pkt_len;
    }
    tap->rx.packets += count;
    tap->rx.bytes += bytes;
    return count;
}

/* --- sending --- */

static ssize_t frame_write(const struct tap_queue *tap, struct rte_mbuf *frame)
{
    struct prefix prefix = {0};
    struct iovec part[SEGMENTS_MAX + 1];
    int count = 1;
    if (frame->nb_segs > SEGMENTS_MAX) {
        errno = EMSGSIZE;
        return -1;
    }
    virtio_header_fill(&prefix.net, frame);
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
