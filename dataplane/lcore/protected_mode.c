#include "protected_mode.h"
#include <string.h>
#include "config_kernel.h"
#include "kernel_socket.h"
#include "metrics.h"
#include "users.h"

/* The beginning matches Redis, because client libraries search for it. */
static const char denied[] =
    "-DENIED Redis is running in protected mode because protected mode is enabled and no "
    "password is set for the default user. In this mode connections are only accepted from the "
    "loopback interface. To connect from other hosts, do one of the following: 1) Set a password "
    "(recommended): run 'CONFIG SET requirepass <password>' from an accepted host, or set "
    "requirepass in the configuration file and restart the node. 2) Disable protected mode: run "
    "'CONFIG SET protected-mode no' from an accepted host, or set 'protected-mode no' in the "
    "configuration file and restart the node. Any client that can reach the node can then read "
    "and modify all data.\r\n";

void protected_mode_refuse(struct stream *stream)
{
    metric_inc(connections_rejected);
    stream->user = NULL;
    outbuf_append(&stream->out, denied, strlen(denied));
    stream->ops->kick(stream);
    stream->ops->close(stream);
}

/* A TAP port can be bridged or routed, so it also carries the clients of other hosts. On any other
 * port, the host's address is only a claim that has come over the wire. */
bool protected_mode_trusts(const struct config *config, const struct stream *stream)
{
    char name[STREAM_NAME_SIZE];
    struct ip_addr address;
    uint16_t port;
    if (!config_uses_tap(config))
        return false;
    stream->ops->name_peer(stream, name);
    return ip_endpoint_parse(name, &address, &port) && kernel_socket_is_own_address(&address);
}

bool protected_mode_denies(const struct config *config, const struct stream *stream)
{
    if (!config->protected_mode || stream->kind == STREAM_UNIX || stream->kind == STREAM_LOOPBACK ||
        !users_get()->rows[0].rules->any_password)
        return false;
    return !protected_mode_trusts(config, stream);
}
