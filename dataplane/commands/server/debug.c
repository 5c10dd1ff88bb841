/* DEBUG: for tests only, and refused unless enable-debug-command allows it. What may take long runs
 * as a job. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "admin_ask.h"
#include "aggregate.h"
#include "aof_resume.h"
#include "blocking.h"
#include "check.h"
#include "debug_tests.h"
#include "digest.h"
#include "families.h"
#include "gate.h"
#include "job.h"
#include "log.h"
#include "numbers.h"
#include "reload.h"
#include "reserve.h"
#include "string_value.h"
#include "turn.h"

enum { DEBUG_NO, DEBUG_YES, DEBUG_LOCAL }; /* words of enable-debug-command */

static bool debug_allowed(const struct call *c)
{
    int mode = c->worker->config->enable_debug_command;
    return mode == DEBUG_YES || (mode == DEBUG_LOCAL && session_is_local(c->session));
}

/* ---- SLEEP ---- */

static bool sleep_step(struct job *j)
{
    reply_ok(j->reply);
    return true;
}

static void plain_free(struct job *j)
{
    free(j);
}

#define SLEEP_MAX_US 86400000000.0 /* a day */
#define SLEEP_TEXT_SIZE 256

/* As Redis: what strtod() makes of the word's beginning, and at once when that is no time: not a
 * number, negative, or past 64 bits of microseconds. */
static double sleep_us(struct slice word)
{
    char text[SLEEP_TEXT_SIZE];
    size_t len = word.len < sizeof(text) ? word.len : sizeof(text) - 1;
    if (len > 0)
        memcpy(text, word.data, len);
    text[len] = '\0';
    double us = strtod(text, NULL) * 1e6;
    return us > 0 && us < 0x1p63 ? us : 0;
}

static void debug_sleep(struct call *c)
{
    double wait_us = sleep_us(c->argv[2]);
    if (wait_us > SLEEP_MAX_US) {
        reply_error(c->reply, "ERR value is out of range, the maximum is 86400 seconds");
        return;
    }
    struct job *j = must_calloc(1, sizeof(*j));
    j->step = sleep_step;
    j->free = plain_free;
    if (wait_us > 0) {
        j->waited_us = (uint64_t)wait_us;
        j->due_us = c->worker->now_us + j->waited_us;
    }
    job_start(c, j);
}

/* ---- OBJECT ---- */

/* Also one that has expired, as long as it is there. [locked] */
static const struct entry *entry_there(struct ks *ks, const struct key *key)
{
    bool applying = ks->applying;
    ks->applying = true;
    const struct entry *e = ks_find(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->applying = applying;
    return e;
}

static void debug_object(struct call *c)
{
    struct key key = call_key(c, c->argv[2]);
    if (!call_enter_other(c, &key))
        return;
    const struct entry *e = entry_there(c->ks, &key);
    if (!e) {
        reply_error(c->reply, REPLY_NO_KEY);
    } else {
        char text[256];
        bool string = entry_type(e) == OBJ_STRING;
        size_t bytes = string ? entry_string_len(e) + 1 : ks_mem_usage(c->ks, e);
        uint64_t idle_s = entry_idle_s(e, c->ks->now_ms);
        snprintf(text, sizeof(text),
                 "Value at:%p refcount:1 encoding:%s serializedlength:%zu lru:%llu "
                 "lru_seconds_idle:%llu",
                 (const void *)e, object_encoding_name(entry_type(e), entry_encoding(e)), bytes,
                 (unsigned long long)(((uint64_t)c->ks->now_ms / 1000 - idle_s) & 0xffffff),
                 (unsigned long long)idle_s);
        reply_status(c->reply, text);
    }
    ks_unlock(c->ks, key.slot);
}

/* ---- POPULATE ---- */

struct populate_job {
    struct job job;
    uint16_t database;
    uint64_t next, count;
    size_t value_size; /* 0: just "value:N" */
    uint8_t *value;
    char *name; /* prefix, ':' and room for the number */
    size_t prefix_len;
};

#define POPULATE_KEYS_PER_STEP 64
#define POPULATE_BYTES_PER_STEP (64 * 1024) /* or one key */
#define POPULATE_TEXT_MAX 32

static void populate_free(struct job *j)
{
    struct populate_job *p = container_from(j, struct populate_job, job);
    free(p->value);
    free(p->name);
    free(p);
}

enum populate_result { POPULATE_DONE, POPULATE_CLAIMED /* try again later */, POPULATE_NO_MEMORY };

static enum populate_result populate_one(struct populate_job *p, uint64_t number)
{
    struct ks *ks = p->job.ks;
    char text[POPULATE_TEXT_MAX];
    size_t name_len = p->prefix_len + format_u64(p->name + p->prefix_len, number);
    struct key key = key_in(ks->databases[p->database], slice_from(p->name, name_len));
    memcpy(text, "value:", 6);
    size_t len = 6 + format_u64(text + 6, number);
    struct slice value = slice_from(text, len);
    if (p->value_size > 0) {
        memset(p->value, 0, p->value_size < POPULATE_TEXT_MAX ? p->value_size : POPULATE_TEXT_MAX);
        memcpy(p->value, text, len < p->value_size ? len : p->value_size);
        value = slice_from(p->value, p->value_size);
    }
    struct entry *e = ks_entry_string(ks, &key, value, EXPIRY_NONE);
    if (!e)
        return POPULATE_NO_MEMORY;
    bool may = !ks_lock(ks, key.slot) || ks_turn_allows(ks, TURN_OTHER, &key);
    ks->writes = true;
    bool missing = may && !ks_find(ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->writes = false;
    if (missing)
        ks_put(ks, &key, e);
    ks_unlock(ks, key.slot);
    if (!missing)
        ks_entry_discard(ks, e);
    return may ? POPULATE_DONE : POPULATE_CLAIMED;
}

static bool populate_step(struct job *j)
{
    struct populate_job *p = container_from(j, struct populate_job, job);
    size_t bytes = 0;
    for (int i = 0; i < POPULATE_KEYS_PER_STEP && p->next < p->count; i++) {
        bytes += p->value_size + p->prefix_len;
        if (i > 0 && bytes > POPULATE_BYTES_PER_STEP)
            return false;
        enum populate_result result = populate_one(p, p->next);
        if (result == POPULATE_CLAIMED)
            return false;
        if (result == POPULATE_NO_MEMORY) {
            reply_error(j->reply, REPLY_OOM);
            return true;
        }
        p->next++;
    }
    if (p->next < p->count)
        return false;
    reply_ok(j->reply);
    return true;
}

static bool populate_number(struct call *c, uint32_t arg, uint64_t max, uint64_t *out)
{
    int64_t value;
    if (parse_i64(c->argv[arg], &value) && value >= 0 && (uint64_t)value <= max) {
        *out = (uint64_t)value;
        return true;
    }
    reply_error(c->reply, "ERR value is out of range, must be positive");
    return false;
}

static void debug_populate(struct call *c)
{
    uint64_t count, size = 0;
    struct slice prefix = c->argc > 3 ? c->argv[3] : slice_str("key");
    if (!populate_number(c, 2, INT64_MAX, &count) ||
        (c->argc > 4 && !populate_number(c, 4, c->worker->config->proto_max_bulk_len, &size)))
        return;
    aof_resume_forbid(c->worker->node);
    struct populate_job *p = must_calloc(1, sizeof(*p));
    p->database = c->database;
    p->count = count;
    p->value_size = size;
    p->value = calloc(1, size + 1);
    p->name = malloc(prefix.len + 1 + NUMBER_TEXT_SIZE);
    p->job.step = populate_step;
    p->job.free = populate_free;
    if (!p->value || !p->name) {
        populate_free(&p->job);
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (prefix.len > 0)
        memcpy(p->name, prefix.data, prefix.len);
    p->name[prefix.len] = ':';
    p->prefix_len = prefix.len + 1;
    job_start(c, &p->job);
}

/* ---- DIGEST ---- */

/* Nothing changes while it runs, under a claim of the whole keyspace, so that it is of one instant.
 */
#define DIGEST_ENTRY_COST 16 /* three hashes, in elements (work.h) */

struct digest_scan {
    struct call *call;
    struct digester *digester;
    struct digest all;
};

/* Others run in between: no index changes under the claim. */
static void digest_entry(void *arg, const struct entry *e)
{
    struct digest_scan *d = arg;
    struct pace pace = call_pacer(d->call);
    digest_dataset_add(d->digester, &d->all, e, &pace);
    call_pace(d->call, DIGEST_ENTRY_COST);
}

static void digest_database(struct digest_scan *d, unsigned number)
{
    struct call *c = d->call;
    struct ks_database in = c->ks->databases[number];
    digest_database_begin(d->digester, &d->all, number);
    for (uint32_t slot = in.first; slot <= (uint32_t)in.first + in.mask; slot++) {
        if (ks_slot_count(c->ks->shared, (uint16_t)slot) > 0) {
            ks_lock(c->ks, (uint16_t)slot); /* waits for a writer that preceded the claim */
            ks_unlock(c->ks, (uint16_t)slot);
            ks_scan_slot(c->ks, (uint16_t)slot, 0, UINT32_MAX, digest_entry, d);
        }
        call_pace(c, slot % 8 == 0);
    }
}

static void debug_digest(struct call *c)
{
    if (call_needs_whole(c))
        return;
    struct digest_scan d = {.call = c, .digester = digester_new()};
    if (!d.digester) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    char text[DIGEST_TEXT_SIZE];
    for (unsigned i = 0; i < ks_databases(c->ks->shared); i++)
        if (ks_size(c->ks->shared, i).keys > 0)
            digest_database(&d, i);
    digester_free(d.digester);
    digest_text(&d.all, text);
    reply_status(c->reply, text);
}

static void debug_digest_value(struct call *c)
{
    if (call_needs_whole(c))
        return;
    struct pace pace = call_pacer(c);
    struct digester *digester = digester_new();
    if (!digester) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc; i++) {
        char text[DIGEST_TEXT_SIZE];
        struct digest digest = {{0}};
        struct key key = call_key(c, c->argv[i]);
        const struct entry *e = ks_find(c->ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
        if (e)
            digest = digest_value(digester, e, &pace);
        digest_text(&digest, text);
        reply_status(c->reply, text);
        call_pace(c, DIGEST_ENTRY_COST);
    }
    digester_free(digester);
}

/* ---- the rest ---- */

static void debug_set_active_expire(struct call *c)
{
    int64_t on = 0;
    parse_i64(c->argv[2], &on);
    atomic_store_explicit(&c->worker->node->active_expire_off, on == 0, memory_order_relaxed);
    reply_ok(c->reply);
}

static void debug_log(struct call *c)
{
    log_warning("DEBUG LOG: %s", LOG_BYTES(c->argv[2]));
    reply_ok(c->reply);
}

static void debug_error(struct call *c)
{
    int shown = c->argv[2].len > 512 ? 512 : (int)c->argv[2].len;
    reply_errorf(c->reply, "%.*s", shown, (const char *)c->argv[2].data);
}

/* The control thread connects through the NIC, as it does to our primary. */
static void debug_peer(struct call *c)
{
    admin_ask(c, ADMIN_PEER_PING, c->argv + 2, 2);
}

static void debug_help(struct call *c)
{
    static const char *const lines[] = {
        "DIGEST",
        "    Return a digest of all keys and values. Nodes with equal data have equal digests.",
        "DIGEST-VALUE <key> [<key> ...]",
        "    Return a digest of the value of each key.",
        "ERROR <string>",
        "    Reply with <string> as an error.",
        "HTSTATS-KEY <key> [full]",
        "    Return the hash table size of a large hash, set or sorted set.",
        "LOADAOF",
        "    Discard the data set and load the append-only file, as at startup.",
        "LOG <message>",
        "    Write <message> to the log.",
        "OBJECT <key>",
        "    Return details of the internal representation of <key>.",
        "PAUSE-CRON <0|1>",
        "    Pause (1) or resume (0) periodic work such as client timeouts and active expiry.",
        "PEER <address> <port>",
        "    Connect to another node, send PING and report the response time.",
        "POPULATE <count> [<prefix>] [<size>]",
        "    Create <count> keys named <prefix>:0, <prefix>:1, ... (default prefix: key) with",
        "    values of <size> bytes. Existing keys are not changed.",
        "PROTOCOL <type>",
        "    Return a test reply of the given type: string, integer, double, null, array, set,",
        "    map, attrib, push, bignum, verbatim, true or false.",
        "QUICKLIST-PACKED-THRESHOLD <size>",
        "    Accepted for compatibility. Has no effect.",
        "RELOAD [NOSAVE]",
        "    Save the data set to the RDB file (unless NOSAVE is given) and load it from there.",
        "    On a primary, writes are paused until the load completes.",
        "REPLYBUFFER PEAK-RESET-TIME|RESIZING <value>",
        "    Accepted for compatibility. Has no effect.",
        "SET-ACTIVE-EXPIRE <0|1>",
        "    Enable (1) or disable (0) the background deletion of expired keys.",
        "SLEEP <seconds>",
        "    Delay the reply by <seconds> (at most 86400). Other clients are not blocked.",
        NULL};
    command_reply_help(c, lines);
}

static void debug_loadaof(struct call *c)
{
    if (call_may_block(c))
        admin_ask(c, ADMIN_LOAD_FILE, NULL, 0);
    else /* EXEC keeps its keys, which are to go */
        reply_error(c->reply, "ERR DEBUG LOADAOF is not allowed inside MULTI");
}

static const struct {
    const char *name;
    void (*run)(struct call *c);
    uint32_t argc_min, argc_max;
    enum command_reveals reveals; /* replaces that of the row of DEBUG */
} debug_commands[] = {
    {"help", debug_help, 2, 2, REVEALS_NOTHING},
    {"sleep", debug_sleep, 3, 3, REVEALS_NOTHING},
    {"object", debug_object, 3, 4, REVEALS_DEFAULT},
    {"populate", debug_populate, 3, 5, REVEALS_DEFAULT},
    {"digest", debug_digest, 2, 2, REVEALS_DEFAULT},
    {"digest-value", debug_digest_value, 2, UINT32_MAX, REVEALS_DEFAULT},
    {"set-active-expire", debug_set_active_expire, 3, 3, REVEALS_NOTHING},
    {"loadaof", debug_loadaof, 2, 2, REVEALS_NOTHING},
    {"log", debug_log, 3, 3, REVEALS_NOTHING},
    {"error", debug_error, 3, 3, REVEALS_NOTHING},
    {"peer", debug_peer, 4, 4, REVEALS_NOTHING},
    {"protocol", debug_protocol, 3, 3, REVEALS_NOTHING},
    {"htstats-key", debug_htstats_key, 3, 4, REVEALS_DEFAULT},
    {"quicklist-packed-threshold", debug_packed_threshold, 3, 3, REVEALS_NOTHING},
    {"replybuffer", debug_reply_buffer, 4, 4, REVEALS_NOTHING},
    {"pause-cron", debug_pause_cron, 3, 3, REVEALS_NOTHING},
    {"reload", debug_reload, 2, 3, REVEALS_NOTHING},
};

/* No argument is declared as one, and DIGEST and POPULATE have many. */
bool debug_reads_any_key(const struct slice *argv, uint32_t argc)
{
    return true;
}

void cmd_debug(struct call *c)
{
    if (!debug_allowed(c)) {
        reply_error(c->reply,
                    "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                    "\"local\", you can run it from a local connection, otherwise you need to set "
                    "this option in the configuration file, and then restart the server.");
        return;
    }
    for (unsigned i = 0; i < count_of(debug_commands); i++) {
        if (slice_equal_word(c->argv[1], debug_commands[i].name) &&
            c->argc >= debug_commands[i].argc_min && c->argc <= debug_commands[i].argc_max) {
            if (debug_commands[i].reveals != REVEALS_NOTHING)
                gate_reveals_keys(c->worker);
            debug_commands[i].run(c);
            return;
        }
    }
    int shown = c->argv[1].len > 128 ? 128 : (int)c->argv[1].len;
    reply_errorf(c->reply,
                 "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try DEBUG HELP.",
                 shown, (const char *)c->argv[1].data);
}
