/* As in xdp_program.c, the filter clears its stack before a helper writes to it. */
#include "xdp_gate.h"
#include <errno.h>
#include <linux/if_ether.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/tcp.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <rte_mbuf.h>
#include "bpf_assembler.h"

constexpr uint32_t RING_BYTES = 256 << 10; /* about 3,000 SYNs */
constexpr int PACKET_MAX = 120;            /* the longest IPv4 and TCP headers */
constexpr int PACKET_MIN = sizeof(struct iphdr) + sizeof(struct tcphdr);

struct xdp_gate {
    int ring_fd, missed_fd, filter_fd;
    struct ring_buffer *ring;
    /* During xdp_gate_receive(). */
    struct rte_mempool *pool;
    struct rte_mbuf **next, **end;
    _Atomic(uint64_t) packets, bytes, no_buffer; /* relaxed: they are only reported */
};

/* ---- the filter ---- */

/* Registers that helper calls preserve. */
#define CONTEXT R6
#define LENGTH R7 /* of the IP packet */

/* The stack. The Ethernet header and the packet form the frame. */
enum {
    PACKET = -PACKET_MAX,
    ETHERNET = PACKET - ETH_HLEN,
    KEY = PACKET - 56, /* struct xdp_connection, at a multiple of 8 */
    SCRATCH = KEY - 8,
};
#define KEY_FIELD(name) (KEY + (int)offsetof(struct xdp_connection, name))
static_assert(KEY + (int)sizeof(struct xdp_connection) <= ETHERNET);

enum label { IS_IP6, HAS_ADDRESSES, DROP, KEEP };

/* Copies from the TCP header, where a listener's filter starts, to the stack. */
static void tcp_copy(struct assembler *a, int to, size_t offset, int len)
{
    asm_move(a, R1, CONTEXT);
    asm_alu(a, BPF_MOV, R2, (int)offset);
    asm_stack_address(a, R3, to);
    asm_alu(a, BPF_MOV, R4, len);
    asm_call(a, BPF_FUNC_skb_load_bytes);
    asm_jump_if(a, R0, BPF_JNE, 0, KEEP);
}

/* Copies as many bytes as R4 says from the start of a lower header to the stack. */
static void header_copy(struct assembler *a, int to, enum bpf_hdr_start_off header)
{
    asm_move(a, R1, CONTEXT);
    asm_alu(a, BPF_MOV, R2, 0);
    asm_stack_address(a, R3, to);
    asm_alu(a, BPF_MOV, R5, header);
    asm_call(a, BPF_FUNC_skb_load_bytes_relative);
    asm_jump_if(a, R0, BPF_JNE, 0, KEEP);
}

static void address4_copy(struct assembler *a, int to, size_t field)
{
    asm_load(a, BPF_W, R1, FRAME_POINTER, PACKET + (int)field);
    asm_stack_store_ip4(a, to, R1);
}

static void length_load(struct assembler *a, size_t field)
{
    asm_load(a, BPF_H, LENGTH, FRAME_POINTER, PACKET + (int)field);
    asm_to_network16(a, LENGTH);
}

/* Sets KEY and LENGTH. */
static void key_build(struct assembler *a)
{
    constexpr int ADDRESSES_LEN = 2 * sizeof(struct in6_addr);
    tcp_copy(a, KEY_FIELD(remote_port), offsetof(struct tcphdr, source), 2 * sizeof(uint16_t));
    asm_alu(a, BPF_MOV, R4, PACKET_MIN); /* also the length of an IPv6 header */
    header_copy(a, PACKET, BPF_HDR_START_NET);
    asm_load(a, BPF_W, R1, CONTEXT, (int)offsetof(struct __sk_buff, protocol));
    asm_jump_if(a, R1, BPF_JEQ, htons(ETH_P_IPV6), IS_IP6);
    address4_copy(a, KEY_FIELD(remote), offsetof(struct iphdr, saddr));
    address4_copy(a, KEY_FIELD(local), offsetof(struct iphdr, daddr));
    length_load(a, offsetof(struct iphdr, tot_len));
    asm_jump(a, HAS_ADDRESSES);

    asm_label(a, IS_IP6);
    for (int at = 0; at < ADDRESSES_LEN; at += 8) {
        asm_load(a, BPF_DW, R1, FRAME_POINTER,
                 PACKET + (int)offsetof(struct ip6_hdr, ip6_src) + at);
        asm_stack_store(a, BPF_DW, KEY + at, R1);
    }
    length_load(a, offsetof(struct ip6_hdr, ip6_plen));
    asm_alu(a, BPF_ADD, LENGTH, sizeof(struct ip6_hdr));
    asm_label(a, HAS_ADDRESSES);
}

/* Goes to DROP, or continues if the ring is full. The peer then repeats its SYN. */
static void frame_send(struct assembler *a, const struct xdp_gate *g)
{
    asm_map(a, R1, g->ring_fd);
    asm_stack_address(a, R2, ETHERNET);
    asm_move(a, R3, LENGTH);
    asm_alu(a, BPF_ADD, R3, ETH_HLEN);
    asm_alu(a, BPF_MOV, R4, 0);
    asm_call(a, BPF_FUNC_ringbuf_output);
    asm_jump_if(a, R0, BPF_JEQ, 0, DROP);
}

static void missed_count(struct assembler *a, const struct xdp_gate *g)
{
    asm_stack_set(a, BPF_DW, SCRATCH, 0);
    asm_map_call(a, BPF_FUNC_map_lookup_elem, g->missed_fd, SCRATCH);
    asm_jump_if(a, R0, BPF_JEQ, 0, DROP);
    asm_load(a, BPF_DW, R1, R0, 0);
    asm_alu(a, BPF_ADD, R1, 1);
    asm_store(a, BPF_DW, R0, 0, R1);
}

static void filter_build(struct assembler *a, const struct xdp_gate *g, const struct xdp_program *p)
{
    /* The kernel's own connections inherit the filter, so their segments leave it first. */
    asm_move(a, CONTEXT, R1);
    asm_stack_set(a, BPF_DW, SCRATCH, 0);
    tcp_copy(a, SCRATCH, offsetof(struct tcphdr, th_flags), 1);
    asm_load(a, BPF_B, R1, FRAME_POINTER, SCRATCH);
    asm_alu(a, BPF_AND, R1, TH_SYN | TH_ACK | TH_RST);
    asm_jump_if(a, R1, BPF_JNE, TH_SYN, KEEP);

    for (int at = KEY; at < 0; at += 8)
        asm_stack_set(a, BPF_DW, at, 0);
    key_build(a);
    asm_map_call(a, BPF_FUNC_map_delete_elem, p->offers, KEY);
    asm_jump_if(a, R0, BPF_JNE, 0, KEEP);
    asm_jump_if(a, LENGTH, BPF_JLT, PACKET_MIN, KEEP);
    asm_jump_if(a, LENGTH, BPF_JGT, PACKET_MAX, KEEP);
    asm_move(a, R4, LENGTH);
    header_copy(a, PACKET, BPF_HDR_START_NET);
    asm_alu(a, BPF_MOV, R4, ETH_HLEN);
    header_copy(a, ETHERNET, BPF_HDR_START_MAC);
    asm_map_insert(a, p->handshakes, KEY);
    frame_send(a, g);
    missed_count(a, g);

    asm_label(a, DROP);
    asm_alu(a, BPF_MOV, R0, 0);
    asm_exit(a);

    asm_label(a, KEEP);
    asm_load(a, BPF_W, R0, CONTEXT, (int)offsetof(struct __sk_buff, len));
    asm_exit(a);
    asm_finish(a);
}

/* ---- receiving ---- */

/* libbpf's callback. A negative result ends the batch after this frame. */
static int frame_take(void *gate, void *frame, size_t len)
{
    struct xdp_gate *g = gate;
    struct rte_mbuf *m = rte_pktmbuf_alloc(g->pool);
    char *to = m != nullptr ? rte_pktmbuf_append(m, (uint16_t)len) : nullptr;
    if (to == nullptr) {
        rte_pktmbuf_free(m);
        atomic_fetch_add_explicit(&g->no_buffer, 1, memory_order_relaxed);
        return -ENOBUFS;
    }
    memcpy(to, frame, len);
    atomic_fetch_add_explicit(&g->packets, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&g->bytes, len, memory_order_relaxed);
    *g->next++ = m;
    return g->next < g->end ? 0 : -ENOSPC;
}

uint16_t xdp_gate_receive(struct xdp_gate *g, struct rte_mempool *pool, struct rte_mbuf **packets,
                          uint16_t n)
{
    if (n == 0)
        return 0;
    g->pool = pool;
    g->next = packets;
    g->end = packets + n;
    (void)ring_buffer__consume(g->ring); /* its only errors are those of frame_take() */
    return (uint16_t)(g->next - packets);
}

int xdp_gate_fd(const struct xdp_gate *g)
{
    return g->ring_fd;
}

struct xdp_gate_stats xdp_gate_stats(const struct xdp_gate *g)
{
    const uint32_t index = 0;
    struct xdp_gate_stats stats = {
        .packets = atomic_load_explicit(&g->packets, memory_order_relaxed),
        .bytes = atomic_load_explicit(&g->bytes, memory_order_relaxed),
        .no_buffer = atomic_load_explicit(&g->no_buffer, memory_order_relaxed)};
    (void)bpf_map_lookup_elem(g->missed_fd, &index, &stats.missed); /* the index exists */
    return stats;
}

/* ---- lifecycle ---- */

/* The lock also marks the sockets that have the filter, whose descriptors may be reused. */
bool xdp_gate_attach(const struct xdp_gate *g, int listener_fd)
{
    const int on = 1;
    int locked = 0;
    socklen_t len = sizeof(locked);
    if (getsockopt(listener_fd, SOL_SOCKET, SO_LOCK_FILTER, &locked, &len) == 0 && locked)
        return true;
    return setsockopt(listener_fd, SOL_SOCKET, SO_ATTACH_BPF, &g->filter_fd, sizeof(int)) == 0 &&
           setsockopt(listener_fd, SOL_SOCKET, SO_LOCK_FILTER, &on, sizeof(on)) == 0;
}

static bool gate_load(struct xdp_gate *g, const struct xdp_program *p)
{
    struct assembler a = {};
    g->ring_fd = bpf_map_create(BPF_MAP_TYPE_RINGBUF, "syns", 0, 0, RING_BYTES, nullptr);
    if (g->ring_fd < 0)
        return false;
    g->missed_fd = bpf_map_create(BPF_MAP_TYPE_ARRAY, "missed", sizeof(uint32_t), sizeof(uint64_t),
                                  1, nullptr);
    if (g->missed_fd < 0)
        return false;
    filter_build(&a, g, p);
    g->filter_fd =
        bpf_prog_load(BPF_PROG_TYPE_SOCKET_FILTER, "slotwire", "BSD", a.code, a.count, nullptr);
    if (g->filter_fd < 0)
        return false;
    g->ring = ring_buffer__new(g->ring_fd, frame_take, g, nullptr);
    return g->ring != nullptr;
}

struct xdp_gate *xdp_gate_new(const struct xdp_program *p)
{
    struct xdp_gate *g = calloc(1, sizeof(*g));
    if (g == nullptr)
        return nullptr;
    g->ring_fd = g->missed_fd = g->filter_fd = -1;
    if (gate_load(g, p))
        return g;
    int error = errno;
    xdp_gate_free(g);
    errno = error;
    return nullptr;
}

void xdp_gate_free(struct xdp_gate *g)
{
    if (g == nullptr)
        return;
    ring_buffer__free(g->ring);
    const int fds[] = {g->filter_fd, g->missed_fd, g->ring_fd};
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
        if (fds[i] >= 0)
            close(fds[i]);
    free(g);
}
