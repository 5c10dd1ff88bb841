/* Compares the verdicts of the XDP program, as the kernel runs it, with a model. The model judges
 * the description from which a frame was built, so it shares no parsing with the program. The node
 * opens and closes connections in both directions meanwhile, and the host's NAT uses the same
 * ports. Needs root. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "capabilities.h"
#include "check.h"
#include "rng.h"
#include "test_netns.h"
#include "test_seed.h"
#include "test_size.h"
#include "xdp_endpoints.h"
#include "xdp_features.h"
#include "xdp_socket.h"

#define ETHERNET_LEN 14
#define PEERS 2
#define IDS 3

enum { HOST_ADDRESS, OTHER_ADDRESS, ADDRESSES };
/* The node listens on ACTIVE_PORT of HOST_ADDRESS, and may have connections on any port. */
enum { ACTIVE_PORT, FORMER_PORT, OUTGOING_PORT, PORTS };
static const uint16_t ports[PORTS] = {6379, 6380, 40000};

/* A SYN with ACK answers a connection of the node, or one that the host has masqueraded. */
static const uint8_t tcp_flags[] = {TH_ACK,          TH_ACK | TH_PUSH, TH_SYN,
                                    TH_SYN | TH_ACK, TH_RST | TH_ACK,  TH_FIN | TH_ACK,
                                    TH_SYN | TH_RST};

enum kind { SEGMENT, DATAGRAM, ERROR_TOO_BIG, ERROR_UNREACHABLE, ERROR_OTHER, ARP, KINDS };
enum part { WHOLE, FIRST_FRAGMENT, MIDDLE_FRAGMENT, LAST_FRAGMENT, PARTS };

struct packet {
    enum kind kind;
    enum part part;
    bool ip6, quotes_udp;
    uint8_t flags;
    bool mapped;       /* an IPv6 packet to ::ffff:a.b.c.d */
    unsigned tags;     /* VLAN tags */
    unsigned options;  /* words of IPv4 options, or IPv6 destination options if not 0 */
    unsigned peer, id; /* indexes */
    unsigned address, port, remote_port;
    size_t kept; /* bytes to which the frame is truncated; 0: all */
};

struct frame {
    uint8_t bytes[256];
    size_t len;
    size_t decisive_len; /* a shorter frame lacks a field that the verdict depends on */
};

static struct rng rng;
static struct xdp_program program;
static struct xdp_endpoints endpoints;

/* The model's state. The first index is 1 for IPv6. */
static struct flow {
    bool is_open, has_offer, has_handshake;
} flows[2][PEERS][ADDRESSES][PORTS][PORTS];
static enum detour { NO_DETOUR, OLD_DETOUR, NEW_DETOUR, DETOURS } detours[2][PEERS];
static bool fragments_of_node[PEERS][ADDRESSES][IDS];

static struct ip_addr address_of(bool ip6, unsigned last)
{
    if (ip6)
        return (struct ip_addr){.b = {0xfd, 0x77, [15] = (uint8_t)last}};
    return ip_addr_from4(htonl(0x0a4d0000 + last));
}

static void put(struct frame *f, const void *bytes, size_t len)
{
    memcpy(f->bytes + f->len, bytes, len);
    f->len += len;
}

static void put16(struct frame *f, unsigned value)
{
    put(f, (uint8_t[]){(uint8_t)(value >> 8), (uint8_t)value}, 2);
}

/* Options and payloads consist of the active port, in case the program reads the wrong offset. */
static void put_decoys(struct frame *f, size_t len)
{
    for (size_t i = 0; i < len; i += 2)
        put16(f, ports[ACTIVE_PORT]);
}

static void put_ip(struct frame *f, const struct packet *p, uint8_t protocol, bool outgoing)
{
    static const uint16_t fragment4[PARTS] = {0x4000, 0x2000, 0x2003, 0x0100};
    struct ip_addr local = address_of(p->ip6 && !p->mapped, 1 + p->address);
    struct ip_addr remote = address_of(p->ip6, 100 + p->peer);
    const struct ip_addr *from = outgoing ? &local : &remote, *to = outgoing ? &remote : &local;
    if (!p->ip6) {
        put(f, (uint8_t[]){(uint8_t)(0x45 + p->options), 0, 0, 100}, 4);
        put16(f, p->id);
        put16(f, fragment4[p->part]);
        put(f, (uint8_t[]){64, protocol, 0, 0}, 4);
        put(f, &from->w[3], 4);
        put(f, &to->w[3], 4);
        put_decoys(f, 4 * p->options);
        return;
    }
    uint8_t next = protocol;
    if (p->part != WHOLE)
        next = IPPROTO_FRAGMENT;
    else if (p->options > 0)
        next = IPPROTO_DSTOPTS;
    put(f, (uint8_t[]){0x60, 0, 0, 0, 0, 100, next, 64}, 8);
    put(f, from->b, 16);
    put(f, to->b, 16);
    if (next != protocol) {
        put(f, (uint8_t[]){protocol, 0}, 2);
        put_decoys(f, 6);
    }
}

static void put_error(struct frame *f, const struct packet *p)
{
    static const uint8_t types[2][KINDS] = {
        {[ERROR_TOO_BIG] = 3, [ERROR_UNREACHABLE] = 3, [ERROR_OTHER] = 5},
        {[ERROR_TOO_BIG] = 2, [ERROR_UNREACHABLE] = 1, [ERROR_OTHER] = 135}};
    struct packet quoted = *p;
    quoted.part = WHOLE;
    quoted.options = 0;
    put_ip(f, p, p->ip6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP, false);
    put(f, (uint8_t[8]){types[p->ip6][p->kind], p->kind == ERROR_TOO_BIG ? 4 : 3}, 8);
    put_ip(f, &quoted, p->quotes_udp ? IPPROTO_UDP : IPPROTO_TCP, true);
    put16(f, ports[p->port]);
    put16(f, ports[p->remote_port]);
    f->decisive_len = f->len;
}

static void put_segment(struct frame *f, const struct packet *p)
{
    put_ip(f, p, p->kind == DATAGRAM ? IPPROTO_UDP : IPPROTO_TCP, false);
    put16(f, ports[p->remote_port]);
    put16(f, ports[p->port]);
    put_decoys(f, 8);
    put(f, (uint8_t[]){0x50, p->flags}, 2);
    f->decisive_len = p->part >= MIDDLE_FRAGMENT ? ETHERNET_LEN + 20 : f->len;
}

static struct frame frame_build(const struct packet *p)
{
    struct frame f = {.bytes = {2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 2}, .len = 12};
    for (unsigned i = 0; i < p->tags; i++) {
        put16(&f, i + 1 < p->tags ? 0x88a8 : 0x8100);
        put16(&f, p->id); /* includes VLAN 0, the priority tag */
    }
    if (p->kind == ARP)
        put16(&f, 0x0806);
    else
        put16(&f, p->ip6 ? 0x86dd : 0x0800);
    if (p->kind >= ERROR_TOO_BIG && p->kind <= ERROR_OTHER)
        put_error(&f, p);
    else
        put_segment(&f, p);
    put_decoys(&f, 20);
    if (p->kept != 0 && p->kept < f.len)
        f.len = p->kept;
    return f;
}

static struct flow *flow_of(const struct packet *p)
{
    return &flows[p->ip6][p->peer][p->address][p->port][p->remote_port];
}

static bool model_takes_segment(const struct packet *p)
{
    struct flow *flow = flow_of(p);
    enum detour *detour = &detours[p->ip6][p->peer];
    if (flow->is_open)
        return true;
    bool opens = p->flags == TH_SYN && p->address == HOST_ADDRESS && p->port == ACTIVE_PORT;
    if (p->flags & TH_SYN)
        *flow = (struct flow){.has_offer = opens && p->part == WHOLE && *detour == NO_DETOUR};
    else if (!flow->has_handshake && !(p->flags & (TH_FIN | TH_RST)) && *detour == OLD_DETOUR)
        *detour = NO_DETOUR;
    return flow->has_handshake;
}

static bool model_is_for_node(const struct packet *p, bool complete)
{
    bool has_extension = p->ip6 && (p->options > 0 || p->part != WHOLE);
    if (!complete || p->tags > 0 || has_extension || (p->ip6 && p->mapped))
        return false;
    if (p->kind == ERROR_TOO_BIG || p->kind == ERROR_UNREACHABLE)
        return flow_of(p)->is_open && p->part == WHOLE && !p->quotes_udp;
    if (p->kind != SEGMENT)
        return false;
    bool *remembered = &fragments_of_node[p->peer][p->address][p->id];
    if (p->part >= MIDDLE_FRAGMENT)
        return *remembered;
    bool takes = model_takes_segment(p);
    if (p->part == FIRST_FRAGMENT)
        *remembered = takes;
    return takes;
}

static unsigned draw(unsigned bound)
{
    return (unsigned)rng_below(&rng, bound);
}

/* Returns 0 three times out of four. */
static unsigned draw_rarely(unsigned bound)
{
    return draw(4) == 0 ? draw(bound) : 0;
}

static struct packet packet_draw(void)
{
    struct packet p = {.kind = draw(2) == 0 ? SEGMENT : draw(KINDS)};
    p.part = draw(2) == 0 ? WHOLE : draw(PARTS);
    p.ip6 = draw(2);
    p.flags = tcp_flags[draw(count_of(tcp_flags))];
    p.quotes_udp = draw_rarely(2);
    p.mapped = draw_rarely(2);
    p.tags = draw_rarely(3);
    p.options = draw_rarely(11);
    p.peer = draw(PEERS);
    p.id = draw(IDS);
    p.address = draw_rarely(ADDRESSES);
    p.port = draw(PORTS);
    p.remote_port = draw(PORTS);
    if (draw(4) == 0)
        p.kept = ETHERNET_LEN + draw(100);
    return p;
}

static void listen_on_active_port(void)
{
    const struct ip_addr addresses[] = {address_of(false, 1), address_of(true, 1)};
    const struct xdp_listener listeners[] = {{addresses[0], ports[ACTIVE_PORT]},
                                             {.port = ports[ACTIVE_PORT]},
                                             {addresses[0], ports[FORMER_PORT]}};
    xdp_endpoints_init(&endpoints, &program, 0, 0);
    xdp_endpoints_set_addresses(&endpoints, addresses, count_of(addresses));
    xdp_endpoints_set_listeners(&endpoints, listeners, count_of(listeners));
    xdp_endpoints_set_listeners(&endpoints, listeners, count_of(listeners) - 1);
}

/* The node opens or closes a connection, or the observer records a detour. */
static void state_change(void)
{
    const struct packet p = packet_draw();
    const struct host_connection c = {address_of(p.ip6, 100 + p.peer),
                                      address_of(p.ip6, 1 + p.address), ports[p.remote_port],
                                      ports[p.port]};
    /* The times are in the far past or future, so that the test's speed does not matter. */
    static const struct xdp_detour values[DETOURS] = {[OLD_DETOUR] = {0},
                                                      [NEW_DETOUR] = {UINT32_MAX}};
    enum detour detour = OLD_DETOUR + draw_rarely(DETOURS - OLD_DETOUR);
    assert_int_equal(xdp_endpoints_has_detour(&endpoints, &c.remote),
                     detours[p.ip6][p.peer] != NO_DETOUR);
    switch (draw(4)) {
    case 0:
        xdp_endpoints_connection_add(&endpoints, &c);
        flow_of(&p)->is_open = true;
        break;
    case 1:
        assert_int_equal(bpf_map_update_elem(program.detours, &c.remote, &values[detour], BPF_ANY),
                         0);
        detours[p.ip6][p.peer] = detour;
        break;
    default:
        xdp_endpoints_connection_remove(&endpoints, &c);
        *flow_of(&p) = (struct flow){.has_offer = flow_of(&p)->has_offer};
    }
}

/* Checks the packet's offer. If the firewall accepts it, does what the gate would do. Returns true
 * if a handshake has begun. */
static bool offer_follow(const struct packet *p, bool accepted)
{
    const struct ip_addr remote = address_of(p->ip6, 100 + p->peer);
    const struct ip_addr local = address_of(p->ip6, 1 + p->address);
    struct xdp_connection key = {.remote_port = htons(ports[p->remote_port]),
                                 .local_port = htons(ports[p->port])};
    struct flow *flow = flow_of(p);
    uint32_t value = 0;
    memcpy(key.remote, remote.b, sizeof(key.remote));
    memcpy(key.local, local.b, sizeof(key.local));
    assert_int_equal(bpf_map_lookup_elem(program.offers, &key, &value) == 0, flow->has_offer);
    if (!flow->has_offer || !accepted)
        return false;
    assert_int_equal(bpf_map_delete_elem(program.offers, &key), 0);
    assert_int_equal(bpf_map_update_elem(program.handshakes, &key, &value, BPF_ANY), 0);
    flow->has_offer = false;
    flow->has_handshake = true;
    return true;
}

static uint32_t verdict_of(const struct frame *f)
{
    struct bpf_test_run_opts run = {
        .sz = sizeof(run), .data_in = f->bytes, .data_size_in = (uint32_t)f->len};
    assert_int_equal(bpf_prog_test_run_opts(program.program, &run), 0);
    return run.retval;
}

/* A test run takes place on queue 0 of the loopback interface. */
static void test_verdicts_match_the_model(void **state)
{
    const uint32_t queue = 0;
    unsigned redirected[KINDS][PARTS] = {{0}}, handshakes = 0;
    const struct xdp_program_options options = {16, 1024, xdp_has_multi_buffer()};
    assert_true(xdp_program_load(&program, &options));
    listen_on_active_port();
    const struct packet syn = {.kind = SEGMENT, .flags = TH_SYN};
    const struct frame request = frame_build(&syn);
    assert_int_equal(verdict_of(&request), XDP_PASS);
    assert_false(offer_follow(&syn, true)); /* the queue has no socket yet */
    struct xdp_socket *socket = xdp_socket_new();
    assert_non_null(socket);
    /* The node binds some sockets, and uses the maps, after it has dropped its capabilities. */
    assert_true(capabilities_keep(0));
    assert_false(xdp_socket_bind(socket, "lo", queue + 1));
    assert_int_equal(xdp_socket_receive(socket, NULL, NULL, 1), 0);
    assert_true(xdp_socket_bind(socket, "lo", queue));
    int fd = xdp_socket_fd(socket);
    assert_int_equal(bpf_map_update_elem(program.sockets, &queue, &fd, BPF_ANY), 0);

    for (uint64_t i = 0; i < test_size(50000, 2000000); i++) {
        if (draw(8) == 0)
            state_change();
        const struct packet p = packet_draw();
        const struct frame f = frame_build(&p);
        bool for_node = model_is_for_node(&p, f.len >= f.decisive_len);
        if (verdict_of(&f) != (for_node ? XDP_REDIRECT : XDP_PASS))
            fail_msg(
                "packet %lu, for the node: %d; kind %u, part %u, IPv6 %d, %u tags, %u options, "
                "address %u, port %u, %zu bytes",
                i, for_node, p.kind, p.part, p.ip6, p.tags, p.options, p.address, p.port, f.len);
        redirected[p.kind][p.part] += for_node;
        handshakes += offer_follow(&p, draw(2) == 0);
    }
    assert_true(handshakes > 0);
    for (unsigned part = WHOLE; part < PARTS; part++)
        assert_true(redirected[SEGMENT][part] > 0);
    assert_true(redirected[ERROR_TOO_BIG][WHOLE] > 0);
    xdp_socket_close(socket);
    xdp_program_close(&program);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_verdicts_match_the_model)};
    test_netns_enter();
    test_run("ip link set lo up");
    /* The verifier is stricter with the capabilities that the service has. */
    CHECK(capabilities_keep(CAPABILITY(CAP_BPF) | CAPABILITY(CAP_NET_ADMIN) |
                            CAPABILITY(CAP_NET_RAW) | CAPABILITY(CAP_IPC_LOCK)));
    rng_seed(&rng, test_seed());
    return cmocka_run_group_tests(tests, NULL, NULL);
}
