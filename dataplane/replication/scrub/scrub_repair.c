#include "scrub_repair.h"
#include <stdlib.h>
#include "dump_payload.h"
#include "functions.h"
#include "propagate.h"
#include "repl_value.h"
#include "saved_scripts.h"
#include "upcalls.h"

#define COPY_BYTES ((size_t)64 << 10)
#define STEP_COST 256 /* so that every step checks the clock */

/* Finishes p and returns its bytes, which the caller frees. The data is NULL after a failure. */
static struct slice payload_take(struct scrub_task *t, struct dump_payload *p)
{
    while (!dump_payload_step(p) && scrub_pace(t, STEP_COST))
        continue;
    size_t len = p->out.len;
    uint8_t *bytes = p->out.failed || t->stopped ? NULL : malloc(len);
    for (size_t at = 0; bytes && at < len; (void)scrub_pace(t, STEP_COST))
        at += outbuf_take(&p->out, bytes + at, len - at < COPY_BYTES ? len - at : COPY_BYTES);
    dump_payload_fini(p);
    return slice_from(bytes, len);
}

static void copy_pace(void *arg, size_t bytes)
{
    (void)scrub_pace(arg, STEP_COST);
}

/* A record that has begun is completed even if the task is stopped. */
static void record_begin(struct scrub_task *t, uint16_t database)
{
    CHECK(repl_begin(t->worker, true));
    repl_runs(t->worker, database);
    repl_pace(t->worker, copy_pace, t);
}

/* Returns false, with nothing logged, if there was no memory for the record. Committing it would
 * leave a gap in the log, after which every replica needs a full resync. */
static bool record_end(struct scrub_task *t)
{
    bool lost = t->worker->repl->unit.lost;
    if (lost)
        repl_forget(t->worker);
    (void)repl_end(t->worker);
    return !lost;
}

static void commands_pace(void *task, uint32_t cost)
{
    (void)scrub_pace(task, cost);
}

bool scrub_repair_key(struct scrub_task *t, uint16_t database, const struct key *key)
{
    const struct entry *e = scrub_claimed_entry(t, key);
    if (!e) {
        record_begin(t, database);
        repl_command(t->worker, (struct slice[]){SAY("UNLINK"), key->name}, 2);
        return record_end(t);
    }
    struct dump_payload p;
    struct rdb_value value = rdb_value_of(e);
    value.dialect = RDB_FOR_ALL;
    dump_payload_begin(&p, &value, t->worker->config->rdb_compression);
    struct slice payload = payload_take(t, &p);
    if (!payload.data)
        return false;
    int64_t expiry_ms = entry_expiry_ms(e); /* for RESTORE, 0 means no TTL */
    expiry_ms = expiry_ms == EXPIRY_NONE ? 0 : expiry_ms + !expiry_ms;
    const struct slice argv[] = {SAY("RESTORE"), key->name,      SAY_I64(expiry_ms),
                                 payload,        SAY("REPLACE"), SAY("ABSTTL")};
    record_begin(t, database);
    repl_command(t->worker, argv, count_of(argv));
    free((void *)payload.data);
    repl_value_omitted(t->worker, key->name, &value, (struct pace){commands_pace, t});
    return record_end(t);
}

bool scrub_repair_functions(struct scrub_task *t)
{
    struct dump_payload p = {.out.may_fail = true};
    functions_part(t->worker->node->persistence, &p.out);
    dump_payload_close(&p);
    struct slice payload = payload_take(t, &p);
    if (!payload.data)
        return false;
    const struct slice argv[] = {SAY("FUNCTION"), SAY("RESTORE"), payload, SAY("FLUSH")};
    record_begin(t, 0);
    repl_command(t->worker, argv, count_of(argv));
    free((void *)payload.data);
    return record_end(t);
}

static void script_load_log(void *worker, struct slice text)
{
    repl_command(worker, (struct slice[]){SAY("SCRIPT"), SAY("LOAD"), text}, 3);
}

bool scrub_repair_scripts(struct scrub_task *t)
{
    record_begin(t, 0);
    repl_pace(t->worker, NULL, NULL); /* the scripts are read under a mutex */
    repl_command(t->worker, (struct slice[]){SAY("SCRIPT"), SAY("FLUSH")}, 2);
    (void)upcalls.scripts->each(t->worker->node, script_load_log, t->worker);
    return record_end(t);
}
