#include "tcp_lingering.h"
#include <string.h>
#include "tcp_engine.h"

/* Returns NULL if the connection has ended. TIME-WAIT entries are recycled when space is short. */
static struct tcp_conn *lingering_find(struct tcp *t, const struct flow_tuple *tuple)
{
    uint32_t number;
    if (tcp_table_find(t, tuple, tcp_flow_hash(t, tuple), &number) == NULL ||
        (number & TCP_NUMBER_WAIT))
        return NULL;
    struct tcp_conn *c = conn_at(t, number);
    return c->flags & TCPF_ORPHAN ? c : NULL;
}

static void room_make(struct tcp *t, struct tcp_lingering *set)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < set->count; i++) {
        if (lingering_find(t, &set->tuples[i]) != NULL)
            set->tuples[kept++] = set->tuples[i];
    }
    if (kept == TCP_LINGERING_MAX) {
        tcp_conn_abort(t, lingering_find(t, &set->tuples[0]), STREAM_END_ABORTED);
        memmove(set->tuples, set->tuples + 1, --kept * sizeof(set->tuples[0]));
    }
    set->count = kept;
}

void tcp_lingering_close(struct tcp_lingering *set, struct stream *s)
{
    if (set->count == TCP_LINGERING_MAX)
        room_make(tcp_of(tcp_conn_of(s)), set);
    tcp_stream_tuple(s, &set->tuples[set->count++]);
    s->ops->close(s);
}
