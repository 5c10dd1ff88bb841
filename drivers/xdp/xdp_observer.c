#include "xdp_observer.h"
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stddef.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "bpf_assembler.h"

#define CONTEXT R6
#define CONTEXT_FIELD(name) ((int)offsetof(struct bpf_sk_lookup, name))

/* Covers the TCP stack's retransmissions before it gives a connection up, and the next attempt. */
#define DETOUR_TICKS 4

/* The stack has a struct xdp_connection, and a struct xdp_detour. */
#define VALUE (-48)
#define KEY (-40)
#define KEY_FIELD(name) (KEY + (int)offsetof(struct xdp_connection, name))

enum label { IS_IP6, HAS_ADDRESSES, IS_DETOUR, DONE };

static void context_copy(struct assembler *a, int size, int to, int from)
{
    asm_load(a, size, R1, CONTEXT, from);
    asm_stack_store(a, size, to, R1);
}

static void address4_copy(struct assembler *a, int to, int from)
{
    asm_load(a, BPF_W, R1, CONTEXT, from);
    asm_stack_store_ip4(a, to, R1);
}

/* Backwards, for the reason that asm_stack_store_ip4() has. */
static void address6_copy(struct assembler *a, int to, int from)
{
    for (int at = 12; at >= 0; at -= 4)
        context_copy(a, BPF_W, to + at, from + at);
}

static void key_build(struct assembler *a)
{
    asm_load(a, BPF_W, R1, CONTEXT, CONTEXT_FIELD(local_port));
    asm_to_network16(a, R1);
    asm_stack_store(a, BPF_H, KEY_FIELD(local_port), R1);
    context_copy(a, BPF_H, KEY_FIELD(remote_port), CONTEXT_FIELD(remote_port));
    asm_load(a, BPF_W, R1, CONTEXT, CONTEXT_FIELD(family));
    asm_jump_if(a, R1, BPF_JEQ, AF_INET6, IS_IP6);
    address4_copy(a, KEY_FIELD(remote), CONTEXT_FIELD(remote_ip4));
    address4_copy(a, KEY_FIELD(local), CONTEXT_FIELD(local_ip4));
    asm_jump(a, HAS_ADDRESSES);
    asm_label(a, IS_IP6);
    address6_copy(a, KEY_FIELD(remote), CONTEXT_FIELD(remote_ip6));
    address6_copy(a, KEY_FIELD(local), CONTEXT_FIELD(local_ip6));
    asm_label(a, HAS_ADDRESSES);
}

static void observer_build(struct assembler *a, const struct xdp_program *p)
{
    asm_move(a, CONTEXT, R1);
    asm_load(a, BPF_W, R1, CONTEXT, CONTEXT_FIELD(protocol));
    asm_jump_if(a, R1, BPF_JNE, IPPROTO_TCP, DONE);
    key_build(a);
    asm_map_call(a, BPF_FUNC_map_lookup_elem, p->connections, KEY);
    asm_jump_if(a, R0, BPF_JNE, 0, IS_DETOUR);
    asm_map_call(a, BPF_FUNC_map_lookup_elem, p->handshakes, KEY);
    asm_jump_if(a, R0, BPF_JEQ, 0, DONE);

    asm_label(a, IS_DETOUR);
    asm_call(a, BPF_FUNC_ktime_get_ns);
    asm_alu(a, BPF_RSH, R0, XDP_TICK_SHIFT);
    asm_alu(a, BPF_ADD, R0, DETOUR_TICKS);
    asm_stack_store(a, BPF_DW, VALUE, R0); /* until_tick is the low word, on a little-endian CPU */
    asm_stack_address(a, R3, VALUE);
    asm_alu(a, BPF_MOV, R4, BPF_ANY);
    asm_map_call(a, BPF_FUNC_map_update_elem, p->detours, KEY_FIELD(remote));

    asm_label(a, DONE);
    asm_alu(a, BPF_MOV, R0, SK_PASS);
    asm_exit(a);
    asm_finish(a);
}

int xdp_observer_attach(const struct xdp_program *p)
{
    struct assembler a = {0};
    struct bpf_prog_load_opts options = {.sz = sizeof(options),
                                         .expected_attach_type = BPF_SK_LOOKUP};
    observer_build(&a, p);
    int program =
        bpf_prog_load(BPF_PROG_TYPE_SK_LOOKUP, "slotwire", "BSD", a.code, a.count, &options);
    if (program < 0)
        return -1;
    int namespace = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
    int link = namespace >= 0 ? bpf_link_create(program, namespace, BPF_SK_LOOKUP, NULL) : -1;
    int error = errno;
    if (namespace >= 0)
        close(namespace);
    close(program);
    errno = error;
    return link >= 0 ? link : -1;
}
