/* The program copies the headers to its stack. Direct packet access at a variable offset would
 * require CAP_PERFMON. Without that capability, the verifier requires a cleared stack even for
 * a helper's output and for branches that can only be taken speculatively. */
#include "xdp_program.h"
#include <linux/if_ether.h>
#include <netinet/icmp6.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stddef.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "bpf_assembler.h"

#define FRAGMENTED_PACKETS_MAX 1024
#define HANDSHAKES_MAX 65536

/* Registers that helper calls preserve. */
#define CONTEXT R6
#define OFFSET R7         /* in the frame, for the next copy */
#define FIRST_FRAGMENT R8 /* not zero for the first fragment of an IPv4 packet */
#define FLAGS R9          /* of the TCP header */
#define DETOUR R7         /* a pointer to the map's value, after the last copy */

#define IP4_LEN ((int)sizeof(struct iphdr))
#define IP6_LEN ((int)sizeof(struct ip6_hdr))
#define ICMP_LEN 8
#define PORTS_LEN 4
#define TCP_FLAGS_AT 13
#define IP4_MIN_VERSION_IHL 0x45
#define IP4_MAX_VERSION_IHL 0x4f

/* The stack. The IPv6 header ends where the TCP header begins, so its addresses and the ports form
 * a struct xdp_connection. Other packets put their addresses and ports in the same place. */
enum {
    TCP = -16,
    IP6 = TCP - IP6_LEN,
    CONNECTION = IP6 + (int)offsetof(struct ip6_hdr, ip6_src),
    IP4 = IP6 - IP4_LEN,
    ETHERNET = IP4 - ETH_HLEN,
    HEADERS = ETHERNET - 6, /* a multiple of 8 */
    ENDPOINT = HEADERS - (int)sizeof(struct xdp_endpoint),
    FRAGMENT_KEY = ENDPOINT - 16, /* source, destination, identification */
    ICMP = FRAGMENT_KEY - 56,
    QUOTE = ICMP + ICMP_LEN,
};
#define FRAGMENT_KEY_LEN 12

#define IP4_FIELD(name) ((int)offsetof(struct iphdr, name))
#define IP6_FIELD(name) ((int)offsetof(struct ip6_hdr, name))
#define CONNECTION_FIELD(name) (CONNECTION + (int)offsetof(struct xdp_connection, name))
#define DETOUR_FIELD(name) ((int)offsetof(struct xdp_detour, name))
#define ENDPOINT_PORT (ENDPOINT + (int)offsetof(struct xdp_endpoint, port))
static_assert(CONNECTION_FIELD(remote_port) == TCP, "the ports follow the addresses");

enum label {
    IS_IP6,
    IS_ICMP4,
    IS_ICMP6,
    IS_LATER_FRAGMENT,
    IS_SEGMENT,
    IS_QUOTE,
    IS_SYN,
    NODE_SEGMENT,
    HOST_SEGMENT,
    REDIRECT,
    PASS,
};

/* Copies len bytes from OFFSET in the frame to the stack. A shorter frame goes to the kernel. */
static void frame_copy(struct assembler *a, int to, int len)
{
    asm_move(a, R1, CONTEXT);
    asm_move(a, R2, OFFSET);
    asm_stack_address(a, R3, to);
    asm_alu(a, BPF_MOV, R4, len);
    asm_call(a, BPF_FUNC_xdp_load_bytes);
    asm_jump_if(a, R0, BPF_JNE, 0, PASS);
}

static void stack_clear(struct assembler *a, int from, int to)
{
    for (int at = from; at < to; at += 8)
        asm_stack_set(a, BPF_DW, at, 0);
}

static void stack_copy(struct assembler *a, int size, int to, int from)
{
    asm_load(a, size, R1, FRAME_POINTER, from);
    asm_stack_store(a, size, to, R1);
}

/* Goes to the label unless the byte on the stack has that value. */
static void byte_require(struct assembler *a, int at, int value, enum label otherwise)
{
    asm_load(a, BPF_B, R1, FRAME_POINTER, at);
    asm_jump_if(a, R1, BPF_JNE, value, otherwise);
}

static void address4_copy(struct assembler *a, int to, int from)
{
    asm_load(a, BPF_W, R1, FRAME_POINTER, from);
    asm_stack_store_ip4(a, to, R1);
}

static void address6_copy(struct assembler *a, int to, int from)
{
    stack_copy(a, BPF_DW, to, from);
    stack_copy(a, BPF_DW, to + 8, from + 8);
}

/* The maps store IPv4 addresses as ::ffff:a.b.c.d, which an IPv6 packet must not match. */
static void local_ip6_require(struct assembler *a)
{
    asm_load(a, BPF_DW, R1, FRAME_POINTER, CONNECTION_FIELD(local));
    asm_jump_if(a, R1, BPF_JEQ, 0, PASS);
}

static void quoted_ports_copy(struct assembler *a, int tcp)
{
    stack_copy(a, BPF_H, CONNECTION_FIELD(local_port), tcp + (int)offsetof(struct tcphdr, source));
    stack_copy(a, BPF_H, CONNECTION_FIELD(remote_port), tcp + (int)offsetof(struct tcphdr, dest));
}

static void jump_if_found(struct assembler *a, int map_fd, int key, enum label to)
{
    asm_map_call(a, BPF_FUNC_map_lookup_elem, map_fd, key);
    asm_jump_if(a, R0, BPF_JNE, 0, to);
}

static void jump_unless_found(struct assembler *a, int map_fd, int key, enum label to)
{
    asm_map_call(a, BPF_FUNC_map_lookup_elem, map_fd, key);
    asm_jump_if(a, R0, BPF_JEQ, 0, to);
}

static void ip4_build(struct assembler *a, const struct xdp_program *p)
{
    asm_load(a, BPF_B, OFFSET, FRAME_POINTER, IP4);
    asm_jump_if(a, OFFSET, BPF_JLT, IP4_MIN_VERSION_IHL, PASS);
    asm_jump_if(a, OFFSET, BPF_JGT, IP4_MAX_VERSION_IHL, PASS);
    asm_alu(a, BPF_AND, OFFSET, 0x0f);
    asm_alu(a, BPF_LSH, OFFSET, 2);
    asm_alu(a, BPF_ADD, OFFSET, ETH_HLEN);
    asm_load(a, BPF_H, FIRST_FRAGMENT, FRAME_POINTER, IP4 + IP4_FIELD(frag_off));
    asm_alu(a, BPF_AND, FIRST_FRAGMENT, htons(IP_MF | IP_OFFMASK));
    byte_require(a, IP4 + IP4_FIELD(protocol), IPPROTO_TCP, IS_ICMP4);
    stack_copy(a, BPF_DW, FRAGMENT_KEY, IP4 + IP4_FIELD(saddr)); /* and daddr */
    asm_load(a, BPF_H, R1, FRAME_POINTER, IP4 + IP4_FIELD(id));
    asm_stack_store(a, BPF_DW, FRAGMENT_KEY + 8, R1);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JSET, htons(IP_OFFMASK), IS_LATER_FRAGMENT);
    address4_copy(a, CONNECTION_FIELD(local), IP4 + IP4_FIELD(daddr));
    address4_copy(a, CONNECTION_FIELD(remote), IP4 + IP4_FIELD(saddr));
    asm_jump(a, IS_SEGMENT);

    asm_label(a, IS_LATER_FRAGMENT);
    jump_unless_found(a, p->fragments, FRAGMENT_KEY, PASS);
    asm_jump(a, REDIRECT);

    asm_label(a, IS_ICMP4);
    byte_require(a, IP4 + IP4_FIELD(protocol), IPPROTO_ICMP, PASS);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JNE, 0, PASS);
    stack_clear(a, ICMP, FRAGMENT_KEY);
    frame_copy(a, ICMP, ICMP_LEN + IP4_LEN + PORTS_LEN);
    byte_require(a, ICMP, ICMP_DEST_UNREACH, PASS);
    byte_require(a, QUOTE, IP4_MIN_VERSION_IHL, PASS); /* the node sends no options */
    byte_require(a, QUOTE + IP4_FIELD(protocol), IPPROTO_TCP, PASS);
    address4_copy(a, CONNECTION_FIELD(local), QUOTE + IP4_FIELD(saddr));
    address4_copy(a, CONNECTION_FIELD(remote), QUOTE + IP4_FIELD(daddr));
    quoted_ports_copy(a, QUOTE + IP4_LEN);
    asm_jump(a, IS_QUOTE);
}

static void ip6_build(struct assembler *a)
{
    asm_alu(a, BPF_MOV, FIRST_FRAGMENT, 0);
    stack_clear(a, FRAGMENT_KEY, ENDPOINT);
    asm_alu(a, BPF_MOV, OFFSET, ETH_HLEN);
    frame_copy(a, IP6, IP6_LEN);
    asm_alu(a, BPF_ADD, OFFSET, IP6_LEN);
    byte_require(a, IP6 + IP6_FIELD(ip6_nxt), IPPROTO_TCP, IS_ICMP6);
    local_ip6_require(a);
    asm_jump(a, IS_SEGMENT);

    asm_label(a, IS_ICMP6);
    byte_require(a, IP6 + IP6_FIELD(ip6_nxt), IPPROTO_ICMPV6, PASS);
    stack_clear(a, ICMP, FRAGMENT_KEY);
    frame_copy(a, ICMP, ICMP_LEN + IP6_LEN + PORTS_LEN);
    asm_load(a, BPF_B, R1, FRAME_POINTER, ICMP);
    asm_jump_if(a, R1, BPF_JLT, ICMP6_DST_UNREACH, PASS);
    asm_jump_if(a, R1, BPF_JGT, ICMP6_PACKET_TOO_BIG, PASS);
    byte_require(a, QUOTE + IP6_FIELD(ip6_nxt), IPPROTO_TCP, PASS);
    address6_copy(a, CONNECTION_FIELD(local), QUOTE + IP6_FIELD(ip6_src));
    address6_copy(a, CONNECTION_FIELD(remote), QUOTE + IP6_FIELD(ip6_dst));
    local_ip6_require(a);
    quoted_ports_copy(a, QUOTE + IP6_LEN);
}

static void quote_build(struct assembler *a, const struct xdp_program *p)
{
    jump_if_found(a, p->connections, CONNECTION, REDIRECT);
    asm_jump(a, PASS);
}

/* Goes to the label if the peer has no detour. Otherwise sets DETOUR, and R0 to the tick. */
static void detour_find(struct assembler *a, const struct xdp_program *p, enum label otherwise)
{
    jump_unless_found(a, p->detours, CONNECTION_FIELD(remote), otherwise);
    asm_move(a, DETOUR, R0);
    asm_call(a, BPF_FUNC_ktime_get_ns);
    asm_alu(a, BPF_RSH, R0, XDP_TICK_SHIFT);
}

/* Goes to HOST_SEGMENT, for a segment with SYN and without a connection. */
static void syn_build(struct assembler *a, const struct xdp_program *p)
{
    /* An abandoned handshake must not capture the rest of the kernel's connection. */
    asm_map_call(a, BPF_FUNC_map_delete_elem, p->handshakes, CONNECTION);
    asm_map_call(a, BPF_FUNC_map_delete_elem, p->offers, CONNECTION);
    asm_jump_if(a, FLAGS, BPF_JSET, TH_ACK | TH_RST, HOST_SEGMENT);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JNE, 0, HOST_SEGMENT);
    /* The connection's later packets will arrive on the same queue, which needs a socket. */
    asm_load(a, BPF_W, R1, CONTEXT, (int)offsetof(struct xdp_md, rx_queue_index));
    asm_stack_store(a, BPF_DW, ENDPOINT, R1);
    jump_unless_found(a, p->sockets, ENDPOINT, HOST_SEGMENT);
    address6_copy(a, ENDPOINT, CONNECTION_FIELD(local));
    /* A 64-bit store also clears the key's padding, on a little-endian CPU. */
    asm_load(a, BPF_H, R1, FRAME_POINTER, CONNECTION_FIELD(local_port));
    asm_stack_store(a, BPF_DW, ENDPOINT_PORT, R1);
    jump_unless_found(a, p->endpoints, ENDPOINT, HOST_SEGMENT);
    jump_if_found(a, p->detours, CONNECTION_FIELD(remote), HOST_SEGMENT);
    asm_map_insert(a, p->offers, CONNECTION);
    asm_jump(a, HOST_SEGMENT);
}

/* A data plane that skips the hook may still pass the segments that open or close a connection. */
static void detour_end_build(struct assembler *a, const struct xdp_program *p)
{
    asm_jump_if(a, FLAGS, BPF_JSET, TH_FIN | TH_RST, HOST_SEGMENT);
    detour_find(a, p, HOST_SEGMENT);
    asm_load(a, BPF_W, R1, DETOUR, DETOUR_FIELD(until_tick));
    asm_subtract(a, R0, R1);
    asm_jump_if(a, R0, BPF_JSLT, 0, HOST_SEGMENT);
    asm_map_call(a, BPF_FUNC_map_delete_elem, p->detours, CONNECTION_FIELD(remote));
    asm_jump(a, HOST_SEGMENT);
}

static void segment_build(struct assembler *a, const struct xdp_program *p)
{
    frame_copy(a, TCP, TCP_FLAGS_AT + 1);
    jump_if_found(a, p->connections, CONNECTION, NODE_SEGMENT);
    asm_load(a, BPF_B, FLAGS, FRAME_POINTER, TCP + TCP_FLAGS_AT);
    asm_jump_if(a, FLAGS, BPF_JSET, TH_SYN, IS_SYN);
    jump_if_found(a, p->handshakes, CONNECTION, NODE_SEGMENT);
    detour_end_build(a, p);

    asm_label(a, IS_SYN);
    syn_build(a, p);

    asm_label(a, NODE_SEGMENT);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JEQ, 0, REDIRECT);
    asm_map_insert(a, p->fragments, FRAGMENT_KEY);
    asm_jump(a, REDIRECT);

    /* The peer may reuse the identification of an earlier packet for the node. */
    asm_label(a, HOST_SEGMENT);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JEQ, 0, PASS);
    asm_map_call(a, BPF_FUNC_map_delete_elem, p->fragments, FRAGMENT_KEY);
    asm_jump(a, PASS);
}

static void program_build(struct assembler *a, const struct xdp_program *p)
{
    asm_move(a, CONTEXT, R1);
    stack_clear(a, HEADERS, 0);
    asm_alu(a, BPF_MOV, OFFSET, 0);
    frame_copy(a, ETHERNET, ETH_HLEN + IP4_LEN);
    asm_load(a, BPF_H, R1, FRAME_POINTER, ETHERNET + (int)offsetof(struct ethhdr, h_proto));
    asm_jump_if(a, R1, BPF_JEQ, htons(ETH_P_IPV6), IS_IP6);
    asm_jump_if(a, R1, BPF_JNE, htons(ETH_P_IP), PASS);
    ip4_build(a, p);
    asm_label(a, IS_IP6);
    ip6_build(a);
    asm_label(a, IS_QUOTE);
    quote_build(a, p);
    asm_label(a, IS_SEGMENT);
    segment_build(a, p);

    asm_label(a, REDIRECT);
    asm_map(a, R1, p->sockets);
    asm_load(a, BPF_W, R2, CONTEXT, (int)offsetof(struct xdp_md, rx_queue_index));
    asm_alu(a, BPF_MOV, R3, XDP_PASS); /* the result for a queue without a socket */
    asm_call(a, BPF_FUNC_redirect_map);
    asm_exit(a);

    asm_label(a, PASS);
    asm_alu(a, BPF_MOV, R0, XDP_PASS);
    asm_exit(a);
    asm_finish(a);
}

static bool map_create(int *fd, enum bpf_map_type type, const char *name, size_t key_size,
                       size_t value_size, uint32_t entries)
{
    struct bpf_map_create_opts options = {
        .sz = sizeof(options), .map_flags = type == BPF_MAP_TYPE_HASH ? BPF_F_NO_PREALLOC : 0};
    *fd = bpf_map_create(type, name, (uint32_t)key_size, (uint32_t)value_size, entries, &options);
    return *fd >= 0;
}

static bool maps_create(struct xdp_program *p, const struct xdp_program_options *options)
{
    const enum bpf_map_type hash = BPF_MAP_TYPE_HASH, lru = BPF_MAP_TYPE_LRU_HASH;
    const size_t connection = sizeof(struct xdp_connection), word = sizeof(uint32_t);
    return map_create(&p->endpoints, hash, "endpoints", sizeof(struct xdp_endpoint), word,
                      options->endpoints_max) &&
           map_create(&p->connections, hash, "connections", connection, word,
                      options->connections_max) &&
           map_create(&p->sockets, BPF_MAP_TYPE_XSKMAP, "sockets", word, word, XDP_QUEUES_MAX) &&
           map_create(&p->offers, lru, "offers", connection, word, HANDSHAKES_MAX) &&
           map_create(&p->handshakes, lru, "handshakes", connection, word, HANDSHAKES_MAX) &&
           map_create(&p->detours, lru, "detours", sizeof(struct ip_addr),
                      sizeof(struct xdp_detour), XDP_DETOURS_MAX) &&
           map_create(&p->fragments, lru, "fragments", FRAGMENT_KEY_LEN, word,
                      FRAGMENTED_PACKETS_MAX);
}

static const struct xdp_program closed = {-1, -1, -1, -1, -1, -1, -1, -1};

bool xdp_program_load(struct xdp_program *p, const struct xdp_program_options *options)
{
    struct assembler a = {0};
    struct bpf_prog_load_opts load = {
        .sz = sizeof(load), .prog_flags = options->multi_buffer ? BPF_F_XDP_HAS_FRAGS : 0};
    *p = closed;
    if (!maps_create(p, options))
        return false;
    program_build(&a, p);
    p->program = bpf_prog_load(BPF_PROG_TYPE_XDP, "slotwire", "BSD", a.code, a.count, &load);
    return p->program >= 0;
}

void xdp_program_close(struct xdp_program *p)
{
    const int fds[] = {p->program, p->fragments, p->detours,     p->handshakes,
                       p->offers,  p->sockets,   p->connections, p->endpoints};
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
        if (fds[i] >= 0)
            close(fds[i]);
    *p = closed;
}
