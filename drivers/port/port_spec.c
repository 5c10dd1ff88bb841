#include "port_spec.h"
#include <ctype.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_version.h>
#include "check.h"
#include "doctor_arguments.h"
#include "port.h"
#include "slice.h"

#define AF_PACKET_FRAMES 512         /* per ring and queue */
#define AF_PACKET_FRAME_OVERHEAD 128 /* tpacket2 header, Ethernet and VLAN headers, alignment */
/* Since DPDK 23.03, net_memif gives each mbuf of a chain its own descriptor if its buffers are as
 * large as an mbuf. It does not clear their flags, so frames are corrupt once the ring wraps. */
#define MEMIF_BUFFERS (RTE_VERSION >= RTE_VERSION_NUM(23, 3, 0, 0) ? ",bsize=1984" : "")

static const struct port_kind_info kinds[PORT_KIND_COUNT] = {
    [PORT_KIND_TAP] = {.word = "tap",
                       .vdev = "net_tap",
                       .target = "NAME",
                       .wake = PORT_WAKE_FD,
                       .scatters = true,
                       .own_mac = true,
                       .software_tx = true,
                       .extbuf = true,
                       .caps = PORT_SLOW},
    [PORT_KIND_AF_PACKET] = {.word = "af_packet",
                             .vdev = "net_af_packet",
                             .target = "IFACE",
                             .wake = PORT_WAKE_SOCKET,
                             .netdev = true,
                             .extbuf = true,
                             .caps = PORT_TX_MAY_BLOCK | PORT_RX_HALF_SUMMED | PORT_SLOW},
    [PORT_KIND_AF_XDP] = {.word = "af_xdp",
                          .vdev = "net_af_xdp",
                          .target = "IFACE",
                          .wake = PORT_WAKE_NONE,
                          .netdev = true,
                          .caps = PORT_RX_MAY_BLOCK | PORT_RX_HALF_SUMMED},
    [PORT_KIND_VIRTIO_USER] = {.word = "virtio-user",
                               .vdev = "net_virtio_user",
                               .target = "SOCKET",
                               .wake = PORT_WAKE_INTERRUPT,
                               .scatters = true,
                               .own_mac = true},
    [PORT_KIND_VHOST] = {.word = "vhost",
                         .vdev = "net_vhost",
                         .target = "SOCKET",
                         .wake = PORT_WAKE_INTERRUPT,
                         .scatters = true,
                         .own_mac = true,
                         .extbuf = true},
    [PORT_KIND_MEMIF] = {.word = "memif",
                         .vdev = "net_memif",
                         .target = "SOCKET",
                         .wake = PORT_WAKE_NONE,
                         .scatters = true,
                         .own_mac = true,
                         .extbuf = true},
    [PORT_KIND_PCI] = {.word = "pci",
                       .vdev = NULL,
                       .target = "ADDRESS",
                       .wake = PORT_WAKE_INTERRUPT,
                       .scatters = true},
    [PORT_KIND_VMBUS] =
        {.word = "vmbus", .vdev = NULL, .target = "UUID", .wake = PORT_WAKE_NONE, .scatters = true},
};

const struct port_kind_info *port_kind_get(enum port_kind kind)
{
    CHECK(kind < PORT_KIND_COUNT);
    return &kinds[kind];
}

static bool kind_find(struct slice word, enum port_kind *kind)
{
    for (int i = 0; i < PORT_KIND_COUNT; i++) {
        if (slice_equal(word, slice_str(kinds[i].word))) {
            *kind = (enum port_kind)i;
            return true;
        }
    }
    return false;
}

static bool is_interface(enum port_kind kind)
{
    return kind == PORT_KIND_TAP || kinds[kind].netdev;
}

/* As sysfs and DPDK have it. lspci leaves the domain out where there is only one. */
static bool pci_address_write(char target[PORT_SPEC_TARGET_SIZE])
{
    unsigned domain = 0, bus, device, function;
    int end = 0;
    if (target[strspn(target, "0123456789abcdefABCDEF:.")] != '\0')
        return false;
    if (sscanf(target, "%2x:%2x.%1x%n", &bus, &device, &function, &end) != 3 &&
        sscanf(target, "%4x:%2x:%2x.%1x%n", &domain, &bus, &device, &function, &end) != 4)
        return false;
    if (target[end] != '\0' || device >= 32 || function >= 8)
        return false;
    snprintf(target, PORT_SPEC_TARGET_SIZE, "%04x:%02x:%02x.%x", domain, bus, device, function);
    return true;
}

/* Replaces env:NAME by the first address in that variable, which Kubernetes' SR-IOV device plugin
 * sets to a comma-separated list. Returns false if the variable is not set. */
static bool pci_variable_expand(char target[PORT_SPEC_TARGET_SIZE])
{
    static const char prefix[] = "env:";
    if (strncmp(target, prefix, strlen(prefix)) != 0)
        return true;
    const char *value = getenv(target + strlen(prefix));
    if (value != NULL)
        snprintf(target, PORT_SPEC_TARGET_SIZE, "%.*s", (int)strcspn(value, ","), value);
    return value != NULL;
}

/* As sysfs has it; lower case. */
static bool uuid_valid(const char *text)
{
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    if (strlen(text) != sizeof(form) - 1)
        return false;
    for (size_t i = 0; i < sizeof(form) - 1; i++)
        if (form[i] == '-' ? text[i] != '-' : strchr("0123456789abcdef", text[i]) == NULL)
            return false;
    return true;
}

/* Interface names must survive the kernel; paths must survive DPDK's own commas and equal signs. */
static const char *target_fault(enum port_kind kind, char target[PORT_SPEC_TARGET_SIZE])
{
    if (target[0] == '\0')
        return "missing name after the colon";
    for (const char *p = target; *p != '\0'; p++)
        if (!isgraph((unsigned char)*p) || *p == '=' || *p == '[' || *p == ']')
            return "the name must be printable ASCII without spaces, '=', '[' or ']'";
    if (is_interface(kind) && strlen(target) >= IFNAMSIZ)
        return "an interface name has at most 15 characters";
    if (is_interface(kind) && strchr(target, '/') != NULL)
        return "an interface name must not contain a slash";
    if (kind == PORT_KIND_PCI && !pci_variable_expand(target))
        return "the environment variable is not set";
    if (kind == PORT_KIND_PCI && !pci_address_write(target))
        return "expected a PCI address such as 0000:3b:00.1 (slotwire doctor lists them)";
    if (kind == PORT_KIND_VMBUS && !uuid_valid(target))
        return "expected a UUID such as 7a08391f-f5a0-4ac0-9802-d13fd964f8df (see "
               "/sys/bus/vmbus/devices)";
    return NULL;
}

/* What the driver makes of it is its matter. */
static bool driver_arg_add(struct port_spec *spec, struct slice word)
{
    size_t len = strlen(spec->args);
    const char *text = (const char *)word.data, *equals = memchr(text, '=', word.len);
    if (equals == NULL || equals == text || equals + 1 == text + word.len ||
        word.len + 1 + (len > 0) > sizeof(spec->args) - len)
        return false;
    for (size_t i = 0; i < word.len; i++)
        if (!isgraph((unsigned char)text[i]))
            return false;
    snprintf(spec->args + len, sizeof(spec->args) - len, "%s%.*s", len == 0 ? "" : ",",
             (int)word.len, text);
    return true;
}

static bool option_parse(struct port_spec *spec, struct slice word)
{
    if (kinds[spec->kind].vdev == NULL && slice_equal(word, slice_str("lro"))) {
        spec->lro = true;
        return !spec->no_lro;
    }
    if (kinds[spec->kind].vdev == NULL && slice_equal(word, slice_str("no-lro"))) {
        spec->no_lro = true;
        return !spec->lro;
    }
    if (kinds[spec->kind].vdev == NULL)
        return driver_arg_add(spec, word);
    static const char id_key[] = "id=";
    const size_t id_len = sizeof(id_key) - 1;
    bool makes_sockets = spec->kind == PORT_KIND_VIRTIO_USER || spec->kind == PORT_KIND_MEMIF;
    if (makes_sockets && slice_equal(word, slice_str("server"))) {
        spec->server = true;
        return true;
    }
    if (spec->kind == PORT_KIND_VHOST && slice_equal(word, slice_str("client"))) {
        spec->server = false;
        return true;
    }
    if (spec->kind == PORT_KIND_TAP && slice_equal(word, slice_str("persist"))) {
        spec->persist = true;
        return true;
    }
    if (spec->kind == PORT_KIND_AF_XDP && slice_equal(word, slice_str("shared"))) {
        spec->shared = true;
        return true;
    }
    if (spec->kind != PORT_KIND_MEMIF || word.len <= id_len || word.len > id_len + 8 ||
        memcmp(word.data, id_key, id_len) != 0)
        return false;
    spec->id = 0;
    for (size_t i = id_len; i < word.len; i++) {
        if (word.data[i] < '0' || word.data[i] > '9')
            return false;
        spec->id = spec->id * 10 + (uint32_t)(word.data[i] - '0');
    }
    return true;
}

static bool spec_fail(char *err, const char *text, const char *why)
{
    snprintf(err, PORT_SPEC_ERROR_SIZE, "nic \"%.90s\": %s", text, why);
    return false;
}

static bool single_parse(const char *text, struct port_spec *spec, char err[PORT_SPEC_ERROR_SIZE])
{
    memset(spec, 0, sizeof(*spec));
    const char *colon = strchr(text, ':');
    if (colon == NULL || !kind_find(slice_from(text, (size_t)(colon - text)), &spec->kind))
        return spec_fail(err, text,
                         "must be tap:NAME, af_packet:IFACE, af_xdp:IFACE, virtio-user:SOCKET, "
                         "vhost:SOCKET, memif:SOCKET, pci:ADDRESS, vmbus:UUID, "
                         "bond:PORT,PORT,mode=MODE or kernel");
    spec->server = spec->kind == PORT_KIND_VHOST;
    const char *target = colon + 1;
    size_t len = strcspn(target, ",");
    if (len >= sizeof(spec->target))
        return spec_fail(err, text, "the name or path is longer than 107 characters");
    memcpy(spec->target, target, len);
    for (char *p = spec->target; spec->kind == PORT_KIND_VMBUS && *p != '\0'; p++)
        *p = (char)tolower((unsigned char)*p);
    const char *fault = target_fault(spec->kind, spec->target);
    if (fault != NULL)
        return spec_fail(err, text, fault);
    for (const char *p = target + len; *p != '\0';) {
        size_t word = doctor_argument_len(p + 1);
        if (!option_parse(spec, slice_from(p + 1, word)))
            return spec_fail(err, text,
                             kinds[spec->kind].vdev == NULL ? "driver arguments must be key=value"
                                                            : "invalid option for this port type");
        p += 1 + word;
    }
    return true;
}

const char *port_bond_mode_name(enum port_bond_mode mode)
{
    return mode == PORT_BOND_LACP ? "lacp" : "active-backup";
}

static enum port_bond_mode bond_mode_parse(const char *word)
{
    for (enum port_bond_mode mode = PORT_BOND_ACTIVE_BACKUP; mode <= PORT_BOND_LACP; mode++)
        if (strncmp(word, "mode=", 5) == 0 && strcmp(word + 5, port_bond_mode_name(mode)) == 0)
            return mode;
    return PORT_BOND_NONE;
}

/* Returns the length of the first member in a list, with its options. A word with a colon before
 * any equal sign starts the next member. */
static size_t bond_member_len(const char *list)
{
    size_t len = doctor_argument_len(list);
    while (list[len] == ',' && list[len + 1 + strcspn(list + len + 1, ":=,")] != ':')
        len += 1 + doctor_argument_len(list + len + 1);
    return len;
}

/* Returns true if the list starts with a bare name, or if one stands in for the second member. */
static bool bond_lacks_kind(const char *list)
{
    size_t len = strcspn(list, ",");
    if (len > 0 && memchr(list, ':', len) == NULL)
        return true;
    return list[len] == ',' && strpbrk(list + len + 1, ":=,") == NULL &&
           strcmp(list + len + 1, "lro") != 0 && strcmp(list + len + 1, "no-lro") != 0;
}

static const char *bond_members_fault(const struct port_spec *a, const struct port_spec *b)
{
    if (a->kind != b->kind || (a->kind != PORT_KIND_PCI && a->kind != PORT_KIND_AF_PACKET))
        return "the members of a bond must be two pci ports or two af_packet ports";
    if (strcmp(a->target, b->target) == 0)
        return "the members of a bond must be different devices";
    if (a->lro || b->lro)
        return "a bond does not support the option lro";
    return NULL;
}

static bool bond_parse(const char *text, const char *list, struct port_spec *spec, char *err)
{
    char first[PORT_BOND_MEMBERS * (PORT_SPEC_TARGET_SIZE + PORT_SPEC_ARGS_SIZE)];
    struct port_spec other;
    const char *last = strrchr(list, ',');
    enum port_bond_mode mode = last == NULL ? PORT_BOND_NONE : bond_mode_parse(last + 1);
    if (mode == PORT_BOND_NONE)
        return spec_fail(err, text, "a bond must end with mode=active-backup or mode=lacp");
    if ((size_t)(last - list) >= sizeof(first))
        return spec_fail(err, text, "the list of members is too long");
    snprintf(first, sizeof(first), "%.*s", (int)(last - list), list);
    char *second = first + bond_member_len(first);
    if (bond_lacks_kind(first))
        return spec_fail(err, text,
                         "each member must begin with af_packet: or pci:, as in "
                         "bond:af_packet:eth1,af_packet:eth2,mode=lacp");
    if (second[0] == '\0' || second[1 + bond_member_len(second + 1)] != '\0')
        return spec_fail(err, text,
                         "a bond has exactly two members, as in "
                         "bond:pci:0000:3b:00.0,pci:0000:3b:00.1,mode=lacp");
    *second++ = '\0';
    if (!single_parse(first, spec, err) || !single_parse(second, &other, err))
        return false;
    const char *fault = bond_members_fault(spec, &other);
    if (fault != NULL)
        return spec_fail(err, text, fault);
    spec->bond = mode;
    memcpy(spec->second_target, other.target, sizeof(other.target));
    memcpy(spec->second_args, other.args, sizeof(other.args));
    return true;
}

bool port_spec_parse(const char *text, struct port_spec *spec, char err[PORT_SPEC_ERROR_SIZE])
{
    static const char bond[] = "bond:";
    if (strncmp(text, bond, strlen(bond)) != 0)
        return single_parse(text, spec, err);
    memset(spec, 0, sizeof(*spec));
    return bond_parse(text, text + strlen(bond), spec, err);
}

int port_spec_member_count(const struct port_spec *spec)
{
    return spec->bond == PORT_BOND_NONE ? 1 : PORT_BOND_MEMBERS;
}

struct port_spec port_spec_member(const struct port_spec *spec, int index)
{
    CHECK(index >= 0 && index < port_spec_member_count(spec));
    struct port_spec member = *spec;
    member.bond = PORT_BOND_NONE;
    if (index > 0) {
        memcpy(member.target, spec->second_target, sizeof(member.target));
        memcpy(member.args, spec->second_args, sizeof(member.args));
    }
    return member;
}

bool port_mac_parse(const char *text, uint8_t mac[6])
{
    unsigned b[6];
    int end = 0;
    int fields =
        sscanf(text, "%2x:%2x:%2x:%2x:%2x:%2x%n", &b[0], &b[1], &b[2], &b[3], &b[4], &b[5], &end);
    if (fields != 6 || text[end] != '\0' || end != 17)
        return false;
    unsigned any = 0;
    for (int i = 0; i < 6; i++) {
        mac[i] = (uint8_t)b[i];
        any |= b[i];
    }
    return any != 0 && (mac[0] & 1) == 0;
}

void port_mac_derive(const char *text, uint8_t mac[6])
{
    uint64_t hash = 0xcbf29ce484222325u; /* FNV-1a */
    for (const char *p = text; *p != '\0'; p++)
        hash = (hash ^ (uint8_t)*p) * 0x100000001b3u;
    hash ^= hash >> 29;
    mac[0] = 0x02;
    for (int i = 1; i < 6; i++)
        mac[i] = (uint8_t)(hash >> (8 * i));
}

uint32_t port_spec_ring_frame_bytes(uint16_t mtu)
{
    uint32_t frame = 2048;
    while (frame < (uint32_t)mtu + AF_PACKET_FRAME_OVERHEAD)
        frame *= 2;
    return frame;
}

size_t port_spec_locked_bytes(const struct port_spec *spec, const struct port_device *device)
{
    if (spec->kind != PORT_KIND_AF_PACKET)
        return 0;
    return (size_t)(port_spec_member_count(spec) * device->queue_count) * 2 * AF_PACKET_FRAMES *
           port_spec_ring_frame_bytes(device->mtu);
}

struct doctor_socket port_spec_socket(const struct port_spec *spec)
{
    bool memif = spec->kind == PORT_KIND_MEMIF, vhost = spec->kind == PORT_KIND_VHOST;
    struct doctor_socket socket = {.makes = spec->server, .peer = memif ? "server" : "vhost"};
    /* vhost as a client tries again until its peer is there. */
    if (memif || spec->kind == PORT_KIND_VIRTIO_USER || (vhost && spec->server))
        snprintf(socket.path, sizeof(socket.path), "%s", spec->target);
    return socket;
}

static int devargs_af_packet(const struct port_spec *spec, const struct port_device *device,
                             char *out, size_t size)
{
    uint32_t frame = port_spec_ring_frame_bytes(device->mtu);
    return snprintf(out, size, "iface=%s,qpairs=%d,blocksz=%u,framesz=%u,framecnt=%d", spec->target,
                    device->queue_count, frame < 4096 ? 4096 : frame, frame, AF_PACKET_FRAMES);
}

bool port_spec_devargs(const struct port_spec *spec, const struct port_device *device, char *out,
                       size_t size)
{
    char mac[18];
    const uint8_t *m = device->mac;
    int queues = device->queue_count;
    int len = 0;
    snprintf(mac, sizeof(mac), "%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5]);
    switch (spec->kind) {
    case PORT_KIND_TAP:
        len = snprintf(out, size, "iface=%s%s", spec->target, spec->persist ? ",persist" : "");
        break;
    case PORT_KIND_AF_PACKET:
        len = devargs_af_packet(spec, device, out, size);
        break;
    case PORT_KIND_AF_XDP:
        len = snprintf(out, size, "iface=%s,start_queue=0,queue_count=%d", spec->target, queues);
        break;
    case PORT_KIND_VIRTIO_USER:
        len = snprintf(out, size, "path=%s,mac=%s,queues=%d,queue_size=1024,server=%d",
                       spec->target, mac, queues, spec->server);
        break;
    case PORT_KIND_VHOST:
        len = snprintf(out, size, "iface=%s,queues=%d,client=%d%s", spec->target, queues,
                       !spec->server, device->large_segments ? ",tso=1" : "");
        break;
    case PORT_KIND_MEMIF:
        len = snprintf(out, size, "id=%u,role=%s,socket=%s,socket-abstract=no,mac=%s,rsize=10%s",
                       spec->id, spec->server ? "server" : "client", spec->target, mac,
                       MEMIF_BUFFERS);
        break;
    case PORT_KIND_PCI:
    case PORT_KIND_VMBUS:
    case PORT_KIND_COUNT:
        check_failed(__FILE__, __LINE__, "no virtual device");
    }
    return len > 0 && (size_t)len < size;
}
