#include "shared_path.h"
#include <errno.h>
#include <linux/if_link.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "log.h"
#include "shared_driver.h"
#include "shared_interface.h"

void shared_path_init(struct shared_path *path)
{
    *path = (struct shared_path){.link_fd = -1};
    atomic_init(&path->state, ((struct shared_path_state){.obstacle = SHARED_STARTING}));
}

/* A forked child may hold a copy of the descriptor. */
static void detach(struct shared_path *path)
{
    if (path->link_fd >= 0) {
        (void)bpf_link_detach(path->link_fd);
        close(path->link_fd);
    }
    path->link_fd = -1;
    path->native = false;
}

void shared_path_fini(struct shared_path *path)
{
    detach(path);
}

struct shared_path_state shared_path_get(const struct shared_interface *s)
{
    return atomic_load_explicit(&s->path.state, memory_order_relaxed);
}

const char *shared_obstacle_name(enum shared_obstacle obstacle)
{
    static const char *const names[] = {[SHARED_NO_OBSTACLE] = "none",
                                        [SHARED_STARTING] = "starting",
                                        [SHARED_QUEUES] = "queues",
                                        [SHARED_DETACHED] = "detached",
                                        [SHARED_REMOVED] = "removed"};
    return names[obstacle];
}

/* Unlike an attachment through netlink, a BPF link ends with its last descriptor. */
static bool link_create(struct shared_interface *s, bool native)
{
    struct bpf_link_create_opts options = {
        .sz = sizeof(options), .flags = native ? XDP_FLAGS_DRV_MODE : XDP_FLAGS_SKB_MODE};
    int fd = bpf_link_create(s->program.program, (int)s->ifindex, BPF_XDP, &options);
    s->path.link_fd = fd >= 0 ? fd : -1;
    s->path.native = native && fd >= 0;
    return fd >= 0;
}

static void generic_mode_log(const struct shared_interface *s, const struct shared_forecast *f,
                             int native_error)
{
    const char *cause = f->mode == SHARED_MODE_REFUSED ? f->cause : strerror(native_error);
    if (s->path.refused_native)
        log_notice(
            "The driver of %s refuses native XDP: %s. Using generic XDP, which is slower%s%s",
            s->name, cause, f->remedy[0] ? ". For native XDP, stop the node and run " : "",
            f->remedy);
    else if (s->mode != XDP_MODE_GENERIC)
        log_notice("Using generic XDP on %s, because %s", s->name, f->cause);
}

/* A newer driver may accept what the forecast says it refuses. Returns false with errno set.
 */
static bool attach(struct shared_interface *s, uint32_t mtu)
{
    const struct shared_driver driver = shared_driver_read(s->name, mtu, s->multi_buffer);
    const struct shared_forecast forecast = shared_driver_forecast(&driver);
    detach(&s->path);
    bool tries_native = shared_forecast_tries_native(&forecast, s->mode);
    /* veth and older versions of virtio_net accept an MTU whose packets they then drop. */
    bool exceeds_buffer = forecast.mode == SHARED_MODE_REFUSED && !s->multi_buffer &&
                          mtu > shared_driver_mtu_max(&driver);
    s->path.refused_native = tries_native && (exceeds_buffer || !link_create(s, true));
    int native_error = errno;
    if (s->path.native)
        return true;
    if (!link_create(s, false))
        return false;
    generic_mode_log(s, &forecast, native_error);
    return true;
}

/* Another process can detach the link, which most drivers do not announce. */
static bool is_attached(const struct shared_path *path)
{
    struct bpf_link_info info = {0};
    uint32_t len = sizeof(info);
    if (path->link_fd < 0)
        return false;
    return bpf_obj_get_info_by_fd(path->link_fd, &info, &len) != 0 || info.xdp.ifindex != 0;
}

/* Another attachment interrupts the node's connections, so the mode must be likely to change.
 * virtio_net checks the MTU only when a program is attached. If it rises later, the driver drops
 * the host's large packets, unless the program accepts several buffers. */
static bool mtu_changes_mode(const struct shared_interface *s, uint32_t mtu)
{
    const struct shared_path *path = &s->path;
    if (mtu == path->mtu)
        return false;
    const struct shared_driver driver = shared_driver_read(s->name, mtu, s->multi_buffer);
    uint32_t limit = shared_driver_mtu_max(&driver);
    if (path->native && shared_driver_pins_program(&driver)) {
        /* An attempt would leave the program in the driver, without a way to remove it. */
        log_warning("The MTU of %s has risen to %u. Its driver drops the host's packets above %u "
                    "bytes while it has an XDP program, and cannot remove the program at this MTU. "
                    "Lower the MTU, stop the node, raise the MTU, and start the node again",
                    s->name, mtu, limit);
        return false;
    }
    bool is_refused = shared_driver_forecast(&driver).mode == SHARED_MODE_REFUSED;
    if (path->native)
        return !s->multi_buffer && mtu > limit && (mtu > path->mtu || is_refused);
    return path->refused_native && path->mtu > limit && mtu <= limit && !is_refused;
}

static void change_log(const struct shared_interface *s, enum shared_obstacle obstacle, int error)
{
    if (obstacle == SHARED_REMOVED)
        log_warning("The shared interface %s has been removed. All connections use kernel sockets "
                    "until the node restarts",
                    s->name);
    else if (obstacle == SHARED_DETACHED)
        log_warning("Cannot attach the XDP program to %s: %s. All connections use kernel sockets "
                    "until that succeeds",
                    s->name, strerror(error));
    else if (obstacle == SHARED_QUEUES)
        log_warning(
            "The shared interface %s has %u RX queues, but the node has sockets for %u. New "
            "connections use kernel sockets until the node "
            "restarts or ethtool -L removes the further queues",
            s->name, s->path.queue_count, s->bound_count);
    else if (shared_path_get(s).obstacle != SHARED_STARTING)
        log_notice("New connections on %s bypass the kernel again", s->name);
}

static unsigned queues_count(const struct shared_interface *s)
{
    return (unsigned)port_device_queues(s->name).receive;
}

/* Sets *error if the result is SHARED_DETACHED. */
static enum shared_obstacle obstacle_find(struct shared_interface *s,
                                          const struct netlink_link *link, int *error)
{
    struct shared_path *path = &s->path;
    if (link == NULL) {
        detach(path);
        return SHARED_REMOVED;
    }
    if (!is_attached(path) || mtu_changes_mode(s, link->mtu)) {
        if (!attach(s, link->mtu)) {
            *error = errno;
            return SHARED_DETACHED;
        }
        xdp_endpoints_forget_detours(&s->endpoints);
    }
    path->mtu = link->mtu;
    path->queue_count = queues_count(s);
    while (s->bound_count < path->queue_count && shared_interface_bind_next(s))
        continue;
    return s->bound_count < path->queue_count ? SHARED_QUEUES : SHARED_NO_OBSTACLE;
}

enum shared_obstacle shared_path_follow(struct shared_interface *s, const struct netlink_link *link)
{
    int error = 0;
    enum shared_obstacle obstacle = obstacle_find(s, link, &error);
    if (obstacle != shared_path_get(s).obstacle) {
        change_log(s, obstacle, error);
        xdp_endpoints_forget_detours(&s->endpoints);
    }
    const struct shared_path_state state = {(uint8_t)obstacle, s->path.native};
    atomic_store_explicit(&s->path.state, state, memory_order_relaxed);
    return obstacle;
}

bool shared_path_is_stale(const struct shared_interface *s)
{
    enum shared_obstacle obstacle = shared_path_get(s).obstacle;
    if (obstacle == SHARED_STARTING || obstacle == SHARED_REMOVED)
        return false;
    return !is_attached(&s->path) || queues_count(s) != s->path.queue_count;
}
