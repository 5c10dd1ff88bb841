#include <stdlib.h>
#include "check.h"
#include "persistence_worker.h"
#include "snapshot_private.h"
#include "threshold.h"

#define STEP_BYTES THRESHOLD(STEPS, 16384, 200) /* encoded per step: some 10 to 50 us */

struct snapshot_value *snapshot_value_new(struct snapshot_part *p, uint16_t slot,
                                          const struct entry *e)
{
    struct worker *w = p->worker;
    struct snapshot_value *v = calloc(1, sizeof(*v));
    if (!v)
        return NULL;
    struct rdb_value value = snapshot_value_of(p->snapshot, e);
    if (value.big) {
        v->big = bigstr_get(value.big);
    } else {
        enum rdb_dialect dialect = value.dialect;
        v->view = frozen_open(value.type, value.object, &p->view_bytes);
        if (!v->view) {
            free(v);
            return NULL;
        }
        value = rdb_value_frozen(v->view);
        value.dialect = dialect;
    }
    outbuf_init(&v->out);
    v->writer = (struct rdb_writer){.out = &v->out, .compress = w->config->rdb_compression};
    v->database = NO_DATABASE;
    if (likely_false(p->snapshot->selects))
        snapshot_select(p->snapshot, &v->out, &v->database, snapshot_database(p->snapshot, slot));
    rdb_record_key(w, &v->writer, e, &value);
    rdb_encoder_init(&v->encoder, &value);
    return v;
}

void snapshot_value_free(struct worker *w, struct snapshot_value *v)
{
    rdb_encoder_fini(&v->encoder);
    outbuf_clear(&v->out);
    if (v->big)
        bigstr_put(v->big);
    if (v->view)
        frozen_close(v->view, w->ks);
    free(v);
}

uint64_t snapshot_value_duplicated_bytes(const struct snapshot_value *v)
{
    if (v->view)
        return frozen_duplicated_bytes(v->view);
    uint64_t bytes = bigstr_is_shared(v->big) ? 0 : bigstr_own_bytes(v->big);
    return bytes > v->kept_bytes ? bytes - v->kept_bytes : 0;
}

/* Small ones end up among the lcore's whole records, large ones go ahead for themselves. */
enum value_progress snapshot_value_write(struct snapshot_part *p, struct snapshot_value *v)
{
    struct snapshot *s = p->snapshot;
    if (v->out.len >= SNAPSHOT_ASIDE_BYTES) {
        if (snapshot_is_full(s) || !snapshot_append(s, &v->out, v, false))
            return VALUE_WAITS;
        v->streams = true;
    }
    if (!v->encoded)
        v->encoded = rdb_encoder_step(&v->encoder, &v->writer, STEP_BYTES);
    if (!v->encoded)
        return VALUE_GOES_ON;
    if (v->view && frozen_failed(v->view)) {
        snapshot_fail(s);
        return VALUE_GOES_ON;
    }
    if (!v->streams) {
        outbuf_splice(&p->out, &v->out);
        p->database = v->database;
        return VALUE_WRITTEN;
    }
    return snapshot_append(s, &v->out, v, true) ? VALUE_WRITTEN : VALUE_WAITS;
}
