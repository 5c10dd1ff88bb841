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
#define CONNECTIONS_MAX 65536

/* Registers that helper calls preserve. */
#define CONTEXT R6
#define OFFSET R7         /* in the frame, for the next copy */
#define FIRST_FRAGMENT R8 /* not zero for the first fragment of an IPv4 packet */
#define FAMILY R9         /* 4 or 6 */

#define IP4_LEN ((int)sizeof(struct iphdr))
#define IP6_LEN ((int)sizeof(struct ip6_hdr))
#define ICMP_LEN 8
#define PORTS_LEN 4
#define TCP_FLAGS_AT 13
#define IP4_MIN_VERSION_IHL 0x45
#define IP4_MAX_VERSION_IHL 0x4f

/* The stack. Both IP headers end where the TCP header begins, so their addresses and its ports form
 * a struct bpf_sock_tuple. */
enum {
    TCP = -16,
    IP4 = TCP - IP4_LEN,
    IP6 = TCP - IP6_LEN,
    ETHERNET = IP4 - ETH_HLEN,
    ENDPOINT = IP6 - (int)sizeof(struct xdp_endpoint),
    CONNECTION = ENDPOINT - (int)sizeof(struct xdp_connection),
    FRAGMENT_KEY = CONNECTION - 16, /* source, destination, identification */
    ICMP = FRAGMENT_KEY - 56,
    QUOTE = ICMP + ICMP_LEN,
};
#define FRAGMENT_KEY_LEN 12

#define IP4_FIELD(name) ((int)offsetof(struct iphdr, name))
#define IP6_FIELD(name) ((int)offsetof(struct ip6_hdr, name))
#define CONNECTION_FIELD(name) (CONNECTION + (int)offsetof(struct xdp_connection, name))
#define IP6_TAIL 12 /* the offset of an address's last four bytes */
#define ENDPOINT_PORT (ENDPOINT + (int)offsetof(struct xdp_endpoint, port))

enum label {
    IS_IP6,
    IS_ICMP4,
    IS_ICMP6,
    IS_LATER_FRAGMENT,
    IS_SEGMENT,
    IS_QUOTE,
    IS_RETIRED,
    RETIRED_IP6,
    RETIRED_LOOKUP,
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

static void endpoint_address4(struct assembler *a, int from)
{
    const struct ip_addr mapped = ip_addr_from4(0);
    asm_stack_set(a, BPF_DW, ENDPOINT, 0);
    /* In the other order, the verifier sees a partial overwrite of a spilled register. */
    stack_copy(a, BPF_W, ENDPOINT + 12, from);
    asm_stack_set(a, BPF_W, ENDPOINT + 8, (int32_t)mapped.w[2]);
}

/* The map stores IPv4 addresses as ::ffff:a.b.c.d, which an IPv6 packet must not match. */
static void endpoint_address6(struct assembler *a, int from)
{
    asm_load(a, BPF_DW, R1, FRAME_POINTER, from);
    asm_jump_if(a, R1, BPF_JEQ, 0, PASS);
    asm_stack_store(a, BPF_DW, ENDPOINT, R1);
    stack_copy(a, BPF_DW, ENDPOINT + 8, from + 8);
}

/* A 64-bit store also clears the key's padding, on a little-endian CPU. */
static void endpoint_port(struct assembler *a, int from)
{
    asm_load(a, BPF_H, R1, FRAME_POINTER, from);
    asm_stack_store(a, BPF_DW, ENDPOINT_PORT, R1);
}

static void quoted_ports(struct assembler *a, int tcp)
{
    const int source = tcp + (int)offsetof(struct tcphdr, source);
    endpoint_port(a, source);
    stack_copy(a, BPF_H, CONNECTION_FIELD(local_port), source);
    stack_copy(a, BPF_H, CONNECTION_FIELD(remote_port), tcp + (int)offsetof(struct tcphdr, dest));
}

static void map_call(struct assembler *a, enum bpf_func_id helper, int map_fd, int key)
{
    asm_map(a, R1, map_fd);
    asm_stack_address(a, R2, key);
    asm_call(a, helper);
}

static void ip4_build(struct assembler *a, const struct xdp_program *p)
{
    asm_alu(a, BPF_MOV, FAMILY, 4);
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
    endpoint_address4(a, IP4 + IP4_FIELD(daddr));
    stack_copy(a, BPF_W, CONNECTION_FIELD(remote_address), IP4 + IP4_FIELD(saddr));
    asm_jump(a, IS_SEGMENT);

    asm_label(a, IS_LATER_FRAGMENT);
    map_call(a, BPF_FUNC_map_lookup_elem, p->fragments, FRAGMENT_KEY);
    asm_jump_if(a, R0, BPF_JEQ, 0, PASS);
    asm_jump(a, REDIRECT);

    asm_label(a, IS_ICMP4);
    byte_require(a, IP4 + IP4_FIELD(protocol), IPPROTO_ICMP, PASS);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JNE, 0, PASS);
    stack_clear(a, ICMP, FRAGMENT_KEY);
    frame_copy(a, ICMP, ICMP_LEN + IP4_LEN + PORTS_LEN);
    byte_require(a, ICMP, ICMP_DEST_UNREACH, PASS);
    byte_require(a, QUOTE, IP4_MIN_VERSION_IHL, PASS); /* the node sends no options */
    byte_require(a, QUOTE + IP4_FIELD(protocol), IPPROTO_TCP, PASS);
    endpoint_address4(a, QUOTE + IP4_FIELD(saddr));
    stack_copy(a, BPF_W, CONNECTION_FIELD(remote_address), QUOTE + IP4_FIELD(daddr));
    quoted_ports(a, QUOTE + IP4_LEN);
    asm_jump(a, IS_QUOTE);
}

static void ip6_build(struct assembler *a)
{
    asm_alu(a, BPF_MOV, FAMILY, 6);
    asm_alu(a, BPF_MOV, FIRST_FRAGMENT, 0);
    stack_clear(a, FRAGMENT_KEY, CONNECTION);
    asm_alu(a, BPF_MOV, OFFSET, ETH_HLEN);
    frame_copy(a, IP6, IP6_LEN);
    asm_alu(a, BPF_ADD, OFFSET, IP6_LEN);
    byte_require(a, IP6 + IP6_FIELD(ip6_nxt), IPPROTO_TCP, IS_ICMP6);
    endpoint_address6(a, IP6 + IP6_FIELD(ip6_dst));
    stack_copy(a, BPF_W, CONNECTION_FIELD(remote_address), IP6 + IP6_FIELD(ip6_src) + IP6_TAIL);
    asm_jump(a, IS_SEGMENT);

    asm_label(a, IS_ICMP6);
    byte_require(a, IP6 + IP6_FIELD(ip6_nxt), IPPROTO_ICMPV6, PASS);
    stack_clear(a, ICMP, FRAGMENT_KEY);
    frame_copy(a, ICMP, ICMP_LEN + IP6_LEN + PORTS_LEN);
    asm_load(a, BPF_B, R1, FRAME_POINTER, ICMP);
    asm_jump_if(a, R1, BPF_JLT, ICMP6_DST_UNREACH, PASS);
    asm_jump_if(a, R1, BPF_JGT, ICMP6_PACKET_TOO_BIG, PASS);
    byte_require(a, QUOTE + IP6_FIELD(ip6_nxt), IPPROTO_TCP, PASS);
    endpoint_address6(a, QUOTE + IP6_FIELD(ip6_src));
    stack_copy(a, BPF_W, CONNECTION_FIELD(remote_address), QUOTE + IP6_FIELD(ip6_dst) + IP6_TAIL);
    quoted_ports(a, QUOTE + IP6_LEN);
}

static void quote_build(struct assembler *a, const struct xdp_program *p)
{
    map_call(a, BPF_FUNC_map_lookup_elem, p->endpoints, ENDPOINT);
    asm_jump_if(a, R0, BPF_JEQ, 0, PASS);
    asm_load(a, BPF_W, R1, R0, 0);
    asm_jump_if(a, R1, BPF_JEQ, XDP_ENDPOINT_ACTIVE, REDIRECT);
    asm_jump_if(a, R1, BPF_JEQ, XDP_ENDPOINT_RETIRED, PASS);
    map_call(a, BPF_FUNC_map_lookup_elem, p->connections, CONNECTION);
    asm_jump_if(a, R0, BPF_JNE, 0, REDIRECT);
    asm_jump(a, PASS);
}

/* Goes to NODE_SEGMENT or HOST_SEGMENT, for a segment to a retired endpoint. */
static void retired_build(struct assembler *a)
{
    asm_load(a, BPF_B, R1, FRAME_POINTER, TCP + TCP_FLAGS_AT);
    asm_jump_if(a, R1, BPF_JSET, TH_SYN, HOST_SEGMENT);
    asm_jump_if(a, FAMILY, BPF_JEQ, 6, RETIRED_IP6);
    asm_stack_address(a, R2, IP4 + IP4_FIELD(saddr));
    asm_alu(a, BPF_MOV, R3, sizeof((struct bpf_sock_tuple){0}.ipv4));
    asm_jump(a, RETIRED_LOOKUP);
    asm_label(a, RETIRED_IP6);
    asm_stack_address(a, R2, IP6 + IP6_FIELD(ip6_src));
    asm_alu(a, BPF_MOV, R3, sizeof((struct bpf_sock_tuple){0}.ipv6));
    asm_label(a, RETIRED_LOOKUP);
    asm_move(a, R1, CONTEXT);
    asm_alu(a, BPF_MOV, R4, (int32_t)BPF_F_CURRENT_NETNS);
    asm_alu(a, BPF_MOV, R5, 0);
    asm_call(a, BPF_FUNC_skc_lookup_tcp);
    asm_jump_if(a, R0, BPF_JEQ, 0, NODE_SEGMENT);
    asm_move(a, R1, R0);
    asm_call(a, BPF_FUNC_sk_release);
    asm_jump(a, HOST_SEGMENT);
}

static void segment_build(struct assembler *a, const struct xdp_program *p)
{
    frame_copy(a, TCP, TCP_FLAGS_AT + 1);
    endpoint_port(a, TCP + (int)offsetof(struct tcphdr, dest));
    map_call(a, BPF_FUNC_map_lookup_elem, p->endpoints, ENDPOINT);
    asm_jump_if(a, R0, BPF_JEQ, 0, HOST_SEGMENT);
    asm_load(a, BPF_W, R1, R0, 0);
    asm_jump_if(a, R1, BPF_JEQ, XDP_ENDPOINT_ACTIVE, NODE_SEGMENT);
    asm_jump_if(a, R1, BPF_JEQ, XDP_ENDPOINT_RETIRED, IS_RETIRED);
    stack_copy(a, BPF_W, CONNECTION, TCP); /* both ports */
    map_call(a, BPF_FUNC_map_lookup_elem, p->connections, CONNECTION);
    asm_jump_if(a, R0, BPF_JNE, 0, NODE_SEGMENT);
    asm_jump(a, HOST_SEGMENT);

    asm_label(a, IS_RETIRED);
    retired_build(a);

    asm_label(a, NODE_SEGMENT);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JEQ, 0, REDIRECT);
    asm_stack_address(a, R3, FRAGMENT_KEY); /* the value is not used */
    asm_alu(a, BPF_MOV, R4, BPF_ANY);
    map_call(a, BPF_FUNC_map_update_elem, p->fragments, FRAGMENT_KEY);
    asm_jump(a, REDIRECT);

    /* The peer may reuse the identification of an earlier packet for the node. */
    asm_label(a, HOST_SEGMENT);
    asm_jump_if(a, FIRST_FRAGMENT, BPF_JEQ, 0, PASS);
    map_call(a, BPF_FUNC_map_delete_elem, p->fragments, FRAGMENT_KEY);
    asm_jump(a, PASS);
}

static void program_build(struct assembler *a, const struct xdp_program *p)
{
    asm_move(a, CONTEXT, R1);
    stack_clear(a, IP6, 0);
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

bool xdp_program_load(struct xdp_program *p, uint32_t endpoints_max)
{
    const uint32_t word = sizeof(uint32_t);
    *p = (struct xdp_program){-1, -1, -1, -1, -1};
    p->endpoints = bpf_map_create(BPF_MAP_TYPE_HASH, "endpoints", sizeof(struct xdp_endpoint), word,
                                  endpoints_max, NULL);
    if (p->endpoints < 0)
        return false;
    p->connections = bpf_map_create(BPF_MAP_TYPE_LRU_HASH, "connections",
                                    sizeof(struct xdp_connection), word, CONNECTIONS_MAX, NULL);
    if (p->connections < 0)
        return false;
    p->sockets = bpf_map_create(BPF_MAP_TYPE_XSKMAP, "sockets", word, word, XDP_QUEUES_MAX, NULL);
    if (p->sockets < 0)
        return false;
    p->fragments = bpf_map_create(BPF_MAP_TYPE_LRU_HASH, "fragments", FRAGMENT_KEY_LEN, word,
                                  FRAGMENTED_PACKETS_MAX, NULL);
    if (p->fragments < 0)
        return false;
    struct assembler a = {0};
    program_build(&a, p);
    p->program = bpf_prog_load(BPF_PROG_TYPE_XDP, "slotwire", "BSD", a.code, a.count, NULL);
    return p->program >= 0;
}

void xdp_program_close(struct xdp_program *p)
{
    const int fds[] = {p->program, p->fragments, p->sockets, p->connections, p->endpoints};
    for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
        if (fds[i] >= 0)
            close(fds[i]);
    *p = (struct xdp_program){-1, -1, -1, -1, -1};
}
