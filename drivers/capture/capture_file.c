#include "capture_file.h"
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>
#include <rte_bus.h>
#include <rte_cycles.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "capture_queue.h"
#include "check.h"
#include "file_mode.h"
#include "offload.h"
#include "pcapng_block.h"
#include "version.h"

#define HEADER_BLOCK_BYTES 512
#define BYTE_ORDER_MAGIC 0x1a2b3c4d
#define LINKTYPE_ETHERNET 1

/* ---- stamps ---- */

void capture_file_clock(struct capture_file *file)
{
    struct timespec now;
    uint64_t before = rte_rdtsc();
    CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
    file->clock_cycles = before + (rte_rdtsc() - before) / 2;
    file->clock_ns = (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static uint64_t cycles_to_ns(uint64_t cycles)
{
    uint64_t hz = rte_get_tsc_hz();
    return cycles / hz * NS_PER_S + cycles % hz * NS_PER_S / hz;
}

/* Stamps lie on both sides of the moment at which the clock was read. */
static uint64_t wall_ns(const struct capture_file *file, uint64_t cycles)
{
    if (cycles <= file->clock_cycles)
        return file->clock_ns - cycles_to_ns(file->clock_cycles - cycles);
    return file->clock_ns + cycles_to_ns(cycles - file->clock_cycles);
}

/* ---- blocks ---- */

/* The frame stands behind the block's header; for a moment it is all that the buffer holds. */
static void sums_fill(struct rte_mbuf *copy, const struct capture_block *block)
{
    uint16_t length = rte_pktmbuf_data_len(copy);
    copy->data_off = (uint16_t)(copy->data_off + sizeof(*block));
    copy->data_len = (uint16_t)block->captured_bytes;
    copy->pkt_len = block->captured_bytes;
    offload_sums_fill(copy);
    copy->data_off = (uint16_t)(copy->data_off - sizeof(*block));
    copy->data_len = length;
    copy->pkt_len = length;
}

/* Each round reads the clock with another error, which must not make time run backwards. A step of
 * a second or more means that the clock was set. */
static uint64_t stamp_next(struct capture_file *file, uint64_t cycles)
{
    uint64_t ns = wall_ns(file, cycles);
    if (ns > file->last_stamp_ns || file->last_stamp_ns - ns >= NS_PER_S)
        file->last_stamp_ns = ns;
    return file->last_stamp_ns;
}

static void block_finish(struct capture_file *file, struct rte_mbuf *copy)
{
    struct capture_block *block = rte_pktmbuf_mtod(copy, struct capture_block *);
    capture_block_stamp_set(block, stamp_next(file, capture_block_stamp(block)));
    if (block->captured_bytes == block->frame_bytes)
        sums_fill(copy, block);
}

/* ---- the file ---- */

/* Takes back what came of a block that did not fit. */
static void cut_back(const struct capture_file *file)
{
    off_t end = (off_t)file->bytes;
    if (ftruncate(file->fd, end) == 0)
        (void)lseek(file->fd, end, SEEK_SET);
}

/* Why the last write was a short one: the next is told. */
static const char *refusal(const struct capture_file *file)
{
    errno = 0;
    bool refused = write(file->fd, "", 1) < 0;
    return strerror(refused ? errno : ENOSPC);
}

/* Returns false if the file did not take the whole block. */
[[nodiscard]] static bool block_write(struct capture_file *file, struct pcapng_block *block)
{
    pcapng_block_end(block);
    if (write(file->fd, block->start, block->len) != (ssize_t)block->len)
        return false;
    file->bytes += block->len;
    return true;
}

static bool section_write(struct capture_file *file, const char *port_name)
{
    const struct {
        uint32_t magic;
        uint16_t major, minor;
        int64_t length;
    } fixed = {.magic = BYTE_ORDER_MAGIC, .major = 1, .length = -1 /* unspecified */};
    char memory[HEADER_BLOCK_BYTES], hardware[128];
    struct pcapng_block block = pcapng_block_begin(memory, sizeof(memory), PCAPNG_BLOCK_SECTION);
    pcapng_block_put(&block, &fixed, sizeof(fixed));
    snprintf(hardware, sizeof(hardware), "port %s", port_name);
    pcapng_block_text(&block, PCAPNG_SHB_HARDWARE, hardware);
    pcapng_block_text(&block, PCAPNG_SHB_USERAPPL, "slotwire " SLOTWIRE_VERSION);
    return block_write(file, &block);
}

static void device_describe(struct pcapng_block *block, uint16_t port_id)
{
    struct rte_eth_dev_info info;
    struct rte_ether_addr mac;
    struct rte_eth_link link;
    char text[128];
    if (rte_eth_dev_info_get(port_id, &info) != 0)
        return;
    if (if_indextoname(info.if_index, text) == NULL)
        snprintf(text, sizeof(text), "dpdk:%u", port_id);
    pcapng_block_text(block, PCAPNG_IF_NAME, text);
    if (rte_eth_macaddr_get(port_id, &mac) == 0)
        pcapng_block_option(block, PCAPNG_IF_MACADDR, &mac, sizeof(mac));
    if (rte_eth_link_get_nowait(port_id, &link) == 0 && link.link_status == RTE_ETH_LINK_UP &&
        link.link_speed != RTE_ETH_SPEED_NUM_UNKNOWN) {
        uint64_t bits_per_s = link.link_speed * 1000000ull;
        pcapng_block_option(block, PCAPNG_IF_SPEED, &bits_per_s, sizeof(bits_per_s));
    }
    if (info.device != NULL) {
        snprintf(text, sizeof(text), "%s-%s", rte_bus_name(rte_dev_bus(info.device)),
                 rte_dev_name(info.device));
        pcapng_block_text(block, PCAPNG_IF_HARDWARE, text);
    }
}

/* The file has this one interface, so the interface ID of every other block is 0. */
static bool interface_write(struct capture_file *file, uint16_t port_id)
{
    const struct {
        uint16_t link_type, reserved;
        uint32_t snaplen;
    } fixed = {.link_type = LINKTYPE_ETHERNET};
    const uint8_t nanoseconds = 9;
    char memory[HEADER_BLOCK_BYTES];
    struct pcapng_block block = pcapng_block_begin(memory, sizeof(memory), PCAPNG_BLOCK_INTERFACE);
    pcapng_block_put(&block, &fixed, sizeof(fixed));
    pcapng_block_option(&block, PCAPNG_IF_TSRESOL, &nanoseconds, sizeof(nanoseconds));
    device_describe(&block, port_id);
    return block_write(file, &block);
}

bool capture_file_open(struct capture_file *file, const char *name, uint16_t port_id,
                       const char *port_name, char err[CAPTURE_ERROR_SIZE])
{
    memset(file, 0, sizeof(*file));
    file->fd = open(name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, DATA_FILE_MODE);
    if (file->fd < 0) {
        snprintf(err, CAPTURE_ERROR_SIZE, "can't create '%s': %s", name, strerror(errno));
        return false;
    }
    if (section_write(file, port_name) && interface_write(file, port_id)) {
        capture_file_clock(file);
        return true;
    }
    snprintf(err, CAPTURE_ERROR_SIZE, "can't write '%s': %s", name, refusal(file));
    close(file->fd);
    unlink(name);
    return false;
}

void capture_file_path(const struct capture_file *file, char path[CAPTURE_PATH_SIZE])
{
    char link[64];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", file->fd);
    ssize_t len = readlink(link, path, CAPTURE_PATH_SIZE - 1);
    path[len > 0 ? len : 0] = '\0';
}

bool capture_file_write(struct capture_file *file, struct rte_mbuf **copies, unsigned n,
                        char err[CAPTURE_ERROR_SIZE])
{
    struct iovec blocks[CAPTURE_FILE_BATCH];
    uint64_t written_to = file->bytes;
    unsigned whole = 0;
    CHECK(n <= CAPTURE_FILE_BATCH);
    for (unsigned i = 0; i < n; i++) {
        block_finish(file, copies[i]);
        blocks[i] = (struct iovec){rte_pktmbuf_mtod(copies[i], void *), copies[i]->data_len};
    }
    /* One writev() for all of them; it writes less when the disk is full. */
    ssize_t wrote = n == 0 ? 0 : writev(file->fd, blocks, (int)n);
    written_to += wrote > 0 ? (uint64_t)wrote : 0;
    for (; whole < n && file->bytes + rte_pktmbuf_pkt_len(copies[whole]) <= written_to; whole++)
        file->bytes += rte_pktmbuf_pkt_len(copies[whole]);
    file->packets += whole;
    rte_pktmbuf_free_bulk(copies, n);
    if (whole == n)
        return true;
    snprintf(err, CAPTURE_ERROR_SIZE, "%s", refusal(file));
    cut_back(file);
    return false;
}

void capture_file_close(struct capture_file *file, uint64_t dropped)
{
    uint64_t now_ns = wall_ns(file, rte_rdtsc()), received = file->packets + dropped;
    const uint32_t fixed[3] = {0 /* interface */, (uint32_t)(now_ns >> 32), (uint32_t)now_ns};
    char memory[CAPTURE_FILE_END_BYTES];
    struct pcapng_block block = pcapng_block_begin(memory, sizeof(memory), PCAPNG_BLOCK_STATISTICS);
    pcapng_block_put(&block, fixed, sizeof(fixed));
    pcapng_block_option(&block, PCAPNG_ISB_IFRECV, &received, sizeof(received));
    pcapng_block_option(&block, PCAPNG_ISB_IFDROP, &dropped, sizeof(dropped));
    if (!block_write(file, &block))
        cut_back(file);
    close(file->fd);
}
