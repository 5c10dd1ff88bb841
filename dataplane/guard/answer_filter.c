#include "answer_filter.h"
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include "net_wire.h"

#define FLAG_ACK 0x10

static int connection_compare(const void *left, const void *right)
{
    const struct tcp_orphan *a = left, *b = right;
    if (a->remote_port != b->remote_port)
        return a->remote_port - b->remote_port;
    if (a->local_port != b->local_port)
        return a->local_port - b->local_port;
    int order = memcmp(&a->remote, &b->remote, sizeof(a->remote));
    return order != 0 ? order : memcmp(&a->local, &b->local, sizeof(a->local));
}

void answer_filter_prepare(struct answer_filter *filter)
{
    if (filter->count > 0)
        qsort(filter->orphans, filter->count, sizeof(*filter->orphans), connection_compare);
}

/* Returns the TCP header of a generated frame and stores its addresses, or returns NULL if the
 * frame is not TCP. */
static const struct wire_tcp *segment_parse(const uint8_t *frame, struct tcp_orphan *connection)
{
    const struct wire_eth *eth = (const void *)frame;
    const struct wire_ip4 *four = (const void *)(eth + 1);
    const struct wire_ip6 *six = (const void *)(eth + 1);
    if (eth->type == wire16(WIRE_TYPE_IP4)) {
        connection->local = ip_addr_from4(four->src);
        connection->remote = ip_addr_from4(four->dst);
        return (const void *)(four + 1);
    }
    if (eth->type != wire16(WIRE_TYPE_IP6) || six->proto != IPPROTO_TCP)
        return NULL;
    memcpy(connection->local.b, six->src, sizeof(connection->local.b));
    memcpy(connection->remote.b, six->dst, sizeof(connection->remote.b));
    return (const void *)(six + 1);
}

bool answer_filter_permits(const struct answer_filter *filter, const struct responder_frame *answer)
{
    struct tcp_orphan connection = {0};
    const struct wire_tcp *tcp = segment_parse(answer->bytes, &connection);
    if (tcp == NULL)
        return filter->resolves;
    /* An RST has an ACK only if it answers a segment without one, which is a SYN. */
    if ((tcp->flags & FLAG_ACK) != 0)
        return filter->refuses;
    connection.local_port = wire16(tcp->src);
    connection.remote_port = wire16(tcp->dst);
    return filter->count > 0 && bsearch(&connection, filter->orphans, filter->count,
                                        sizeof(connection), connection_compare) != NULL;
}
