#include <stdio.h>
#include <stdlib.h>
#include <rte_mbuf.h>
#include "clients_private.h"
#include "workload.h"

struct clients_workload {
    struct workload *workload;
    uint32_t pipeline;
    size_t len, sent; /* of out */
    uint8_t out[WORKLOAD_PIPELINE_MAX * WORKLOAD_MESSAGE_MAX];
    struct replies {
        size_t len; /* bytes of an incomplete reply */
        uint8_t bytes[WORKLOAD_MESSAGE_MAX + CLIENTS_MTU];
    } in[];
};

struct clients_workload *clients_workload_new(const struct workload_options *options)
{
    struct clients_workload *w = calloc(1, sizeof(*w) + options->connections * sizeof(*w->in));
    if (w == NULL || (w->workload = workload_new(options)) == NULL) {
        free(w);
        return NULL;
    }
    w->pipeline = options->pipeline;
    return w;
}

void clients_workload_free(struct clients_workload *w)
{
    if (w != NULL)
        workload_free(w->workload);
    free(w);
}

void clients_workload_fill(struct clients *c)
{
    c->requests.plan.pipeline = c->workload->pipeline;
    c->turns = UINT64_MAX;
}

static void ready_reset(struct clients *c, bool subscribers)
{
    c->ready_first = c->ready_count = 0;
    for (uint32_t number = 0; number < c->numbers; number++) {
        const struct clients_connection *conn = &c->connections[number];
        if (conn->ours && (subscribers || !workload_subscribes(c->workload->workload, conn->index)))
            c->ready[c->ready_count++] = number;
    }
    c->out_count = c->options.connections - c->ready_count;
}

void clients_workload_run(struct clients *c, uint64_t requests)
{
    workload_set_phase(c->workload->workload, WORKLOAD_RUN);
    ready_reset(c, false);
    clients_continue(c, requests);
}

void clients_workload_leave(struct clients *c)
{
    ready_reset(c, true);
}

uint32_t clients_workload_write(struct clients *c, uint8_t *to)
{
    struct clients_workload *w = c->workload;
    if (w->sent == w->len) {
        w->len = workload_write(w->workload, c->connections[c->turn].index, w->out);
        w->sent = 0;
        if (w->len == 0 && ++c->out_count == c->options.connections)
            c->turns = 0; /* the fill is complete */
    }
    size_t left = w->len - w->sent;
    uint32_t len = left < REQUESTS_SEGMENT_BYTES ? (uint32_t)left : REQUESTS_SEGMENT_BYTES;
    memcpy(to, w->out + w->sent, len);
    w->sent += len;
    c->turn_left = w->sent < w->len;
    return len;
}

enum engine_progress clients_workload_take(struct clients *c, uint32_t number,
                                           const struct rte_mbuf *m, uint32_t len)
{
    struct workload *workload = c->workload->workload;
    uint32_t index = c->connections[number].index;
    struct replies *in = &c->workload->in[index];
    bool waited = workload_outstanding(workload, index) > 0;
    if (len == 0)
        return ENGINE_MORE;
    if (len > CLIENTS_MTU)
        return ENGINE_WRONG;
    uint8_t *end = in->bytes + in->len;
    for (uint32_t skip = m->pkt_len - len; m != NULL; m = m->next) {
        uint32_t from = skip < m->data_len ? skip : m->data_len;
        memcpy(end, rte_pktmbuf_mtod(m, const uint8_t *) + from, m->data_len - from);
        end += m->data_len - from;
        skip -= from;
    }
    size_t used = workload_read(workload, index, in->bytes, in->len + len);
    if (workload_error(workload) != NULL) {
        fprintf(stderr, "%s\n", workload_error(workload));
        return ENGINE_WRONG;
    }
    in->len = in->len + len - used;
    memmove(in->bytes, in->bytes + used, in->len);
    return waited && workload_outstanding(workload, index) == 0 ? ENGINE_ANSWERED : ENGINE_MORE;
}
