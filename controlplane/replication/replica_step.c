#include "replica_step.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "hello_reply.h"
#include "numbers.h"
#include "request.h"
#include "reserve.h"

#define FAILURES_MAX 2

/* Replies that are awaited, in the order of the requests. */
enum replica_phase {
    PHASE_OFF,
    PHASE_STUCK,
    PHASE_WAIT, /* for the next attempt */
    PHASE_CONNECTING,
    PHASE_PING,
    PHASE_AUTH,
    PHASE_PORT,
    PHASE_IP,
    PHASE_CAPA,
    PHASE_VERSION,
    PHASE_NODE_ID,
    PHASE_HELLO,
    PHASE_PSYNC,
    /* Dual-channel sync: CONNECTING and AUTH to VERSION are repeated on the RDB channel. Then: */
    PHASE_END_OFFSET, /* on the RDB channel */
    PHASE_RDB_ID,
    PHASE_CONTINUE,
    PHASE_PAYLOAD, /* on the lcore */
    PHASE_STREAM,
};

struct replica {
    enum replica_phase phase;
    uint64_t attempt_us;  /* when the last one began */
    uint64_t deadline_us; /* of the phase; UINT64_MAX: the lcore watches */
    uint64_t stream_us;   /* when PHASE_STREAM began */
    bool anew;            /* what we have is no place in a stream: all data is asked for */
    unsigned failures;    /* that only a payload helps against, since the last good stream */
    bool has_password, has_ip, has_node_id;
    bool direct;        /* this attempt has announced slotwire-stream */
    bool direct_failed; /* a full resync began with it, and none has completed since */
    bool dual_offered;  /* this attempt has announced dual-channel */
    bool dual;          /* and the primary has accepted it */
    bool dual_refused; /* it has rejected a later request, and no full resync has completed since */
    bool is_slotwire;  /* the primary's reply to REPLCONF capa has named its module */
    bool is_valkey;    /* it has accepted REPLCONF version, as Valkey does since 8.0 */
    struct hello_reply hello;
    bool asked; /* PSYNC named a history */
    char asked_replid[REPL_ID_SIZE + 1];
    uint64_t asked_offset;
    char line[REPLICA_LINE_MAX];
    struct resp_reader reader;
    struct text request; /* what was sent last */
};

struct replica *replica_new(void)
{
    struct replica *r = must_calloc(1, sizeof(*r));
    return r;
}

void replica_free(struct replica *r)
{
    free(r->request.data);
    free(r);
}

bool replica_reads_rdb(const struct replica *r)
{
    return r->dual && r->phase >= PHASE_CONNECTING && r->phase <= PHASE_END_OFFSET;
}

/* ---- the log ---- */

__attribute__((format(printf, 3, 4))) static void tell(struct replica_actions *a, bool warning,
                                                       const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->text, sizeof(a->text), format, args);
    va_end(args);
    a->warning = warning;
}

/* ---- requests ---- */

static struct slice request_begin(struct replica *r)
{
    r->request.len = 0;
    return slice_str("REPLCONF");
}

static void request_send(const struct replica *r, struct replica_actions *a)
{
    a->send = slice_from(r->request.data, r->request.len);
    a->send_rdb = replica_reads_rdb(r);
}

static void add_capabilities(struct replica *r, const struct replica_settings *s)
{
    r->direct = s->loads_directly && !r->direct_failed;
    r->dual_offered = s->dual_channel && !r->dual_refused;
    char primary[sizeof("primary-id=") + REPL_ID_SIZE];
    snprintf(primary, sizeof(primary), "primary-id=%s", s->primary_id ? s->primary_id : "");
    char own[sizeof("replica-id=") + REPL_ID_SIZE];
    snprintf(own, sizeof(own), "replica-id=%s", s->replica_id ? s->replica_id : "");
    const char *const names[] = {"eof",
                                 "psync2",
                                 "json-bloom",
                                 "field-ttl",
                                 r->direct ? "slotwire-stream" : NULL,
                                 r->dual_offered ? "dual-channel" : NULL,
                                 s->primary_id ? primary : NULL,
                                 s->replica_id ? own : nullptr};
    struct slice words[1 + 2 * count_of(names)] = {slice_str("REPLCONF")};
    unsigned count = 1;
    for (size_t i = 0; i < count_of(names); i++) {
        if (names[i] == NULL)
            continue;
        words[count++] = slice_str("capa");
        words[count++] = slice_str(names[i]);
    }
    request_append(&r->request, words, count);
}

static void add_rdb_options(struct replica *r)
{
    static const char *const texts[] = {"REPLCONF", "capa", "eof",         "capa", "field-ttl",
                                        "rdb-only", "1",    "rdb-channel", "1"};
    struct slice words[count_of(texts)];
    for (size_t i = 0; i < count_of(texts); i++)
        words[i] = slice_str(texts[i]);
    request_append(&r->request, words, count_of(texts));
}

/* All in one go, so that they cost one round trip. */
static void introduce(struct replica *r, const struct replica_settings *s,
                      struct replica_actions *a)
{
    char port[8];
    struct slice replconf = request_begin(r);
    snprintf(port, sizeof(port), "%u", s->port);
    struct auth_request auth = auth_request_configured(s->user, s->password);
    r->has_password = auth.argc > 0;
    r->has_ip = s->announce_ip.len > 0;
    request_append(&r->request, auth.argv, auth.argc);
    request_append(&r->request,
                   (struct slice[]){replconf, slice_str("listening-port"), slice_str(port)}, 3);
    if (r->has_ip)
        request_append(&r->request,
                       (struct slice[]){replconf, slice_str("ip-address"), s->announce_ip}, 3);
    if (r->dual)
        add_rdb_options(r);
    else
        add_capabilities(r, s);
    request_append(&r->request,
                   (struct slice[]){replconf, slice_str("version"), slice_str(VALKEY_VERSION)}, 3);
    /* A Valkey primary needs the ID to name its successor in SHUTDOWN FAILOVER. */
    r->has_node_id = s->node_id.len > 0 && !r->dual;
    if (r->has_node_id)
        request_append(&r->request,
                       (struct slice[]){replconf, slice_str("set-cluster-node-id"), s->node_id}, 3);
    r->phase = r->has_password ? PHASE_AUTH : PHASE_PORT;
    request_send(r, a);
}

static void ask_module(struct replica *r, struct replica_actions *a)
{
    (void)request_begin(r);
    request_append(&r->request, (struct slice[]){slice_str("HELLO")}, 1);
    request_send(r, a);
}

static bool rules_differ(const struct hello_reply *primary, const struct replica_history *own)
{
    if (primary->module == JSON_MODULE_REDIS)
        return own->json_rules != JSON_RULES_REDIS ||
               json_quirks_of(own->json_version) != json_quirks_of(primary->json_version);
    return primary->module == JSON_MODULE_VALKEY && own->json_rules != JSON_RULES_VALKEY;
}

static void ask_sync(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    const struct replica_history *history = e->history;
    char offset[24] = "-1";
    (void)request_begin(r);
    r->phase = PHASE_PSYNC;
    r->asked = history->known && !r->anew;
    /* The target of FAILOVER needs its own ID, also for a full resync. */
    bool names_history = r->asked && e->settings->failover;
    if (r->asked && rules_differ(&r->hello, history)) {
        tell(a, false, "Requesting a full resync to change to the JSON rules of the primary's %s",
             r->hello.module == JSON_MODULE_VALKEY ? "valkey-json" : "RedisJSON");
        r->asked = false;
    }
    if (r->asked) {
        memcpy(r->asked_replid, history->replid, sizeof(r->asked_replid));
        r->asked_offset = history->next_offset;
        snprintf(offset, sizeof(offset), "%llu", (unsigned long long)history->next_offset);
    }
    request_append(&r->request,
                   (struct slice[]){slice_str("PSYNC"),
                                    slice_str(r->asked || names_history ? history->replid : "?"),
                                    slice_str(offset), slice_str("FAILOVER")},
                   e->settings->failover ? 4 : 3);
    request_send(r, a);
}

static void ask_snapshot(struct replica *r, struct replica_actions *a)
{
    r->phase = PHASE_END_OFFSET;
    (void)request_begin(r);
    request_append(&r->request, (struct slice[]){slice_str("SYNC")}, 1);
    request_send(r, a);
}

/* ---- attempts ---- */

static void wait_for_next(struct replica *r)
{
    r->phase = PHASE_WAIT;
    r->deadline_us = r->attempt_us + REPLICA_RETRY_US;
}

static void attempt(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    r->phase = PHASE_CONNECTING;
    r->attempt_us = e->now_us;
    r->deadline_us = e->now_us + e->settings->timeout_us;
    r->reader = (struct resp_reader){0};
    r->dual = false;
    a->open = true;
}

static bool link_is_here(const struct replica *r)
{
    return r->phase >= PHASE_CONNECTING;
}

static void give_up(struct replica *r, struct replica_actions *a)
{
    a->close = true;
    wait_for_next(r);
}

static void on_tick(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    if (e->now_us < r->deadline_us)
        return;
    if (r->phase == PHASE_WAIT) {
        attempt(r, e, a);
        return;
    }
    tell(a, true, "Timeout %s the primary",
         r->phase == PHASE_CONNECTING ? "connecting to" : "during the handshake with");
    give_up(r, a);
}

static void on_up(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    if (r->phase != PHASE_CONNECTING)
        return;
    r->deadline_us = e->now_us + e->settings->timeout_us;
    if (r->dual) {
        introduce(r, e->settings, a);
        return;
    }
    r->phase = PHASE_PING;
    (void)request_begin(r);
    request_append(&r->request, (struct slice[]){slice_str("PING")}, 1);
    request_send(r, a);
}

/* ---- replies ---- */

static bool line_begins(const struct replica *r, const char *text)
{
    return strncmp(r->line, text, strlen(text)) == 0;
}

static bool is_temporary_error(const struct replica *r)
{
    return line_begins(r, "-NOMASTERLINK") || line_begins(r, "-LOADING");
}

/* A refusal would be repeated, for example if masteruser may not run SYNC. */
static void dual_fail(struct replica *r, struct replica_actions *a)
{
    r->dual_refused = !is_temporary_error(r);
    tell(a, true, "Unexpected reply from the primary in a dual-channel sync%s: %s",
         r->dual_refused ? " (the next attempt uses one connection)" : "", r->line);
    give_up(r, a);
}

static void reply_ping(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    if (r->line[0] != '+' && !line_begins(r, "-NOAUTH") && !line_begins(r, "-NOPERM") &&
        !line_begins(r, "-ERR operation not permitted") &&
        !line_begins(r, "-MASTERDOWN This site is a standby")) {
        tell(a, true, "Error reply to PING from the primary: '%s'", r->line);
        give_up(r, a);
        return;
    }
    introduce(r, e->settings, a);
}

static void reply_auth(struct replica *r, struct replica_actions *a)
{
    if (r->line[0] != '+') {
        tell(a, true, "Unable to AUTH to the primary: %s", r->line);
        give_up(r, a);
        return;
    }
    r->phase = PHASE_PORT;
}

/* Records what a reply of the first connection reveals about the primary's JSON module. */
static void module_note(struct replica *r)
{
    if (r->phase == PHASE_CAPA) {
        bool relays = line_begins(r, "+" JSON_CAPA_REPLY_VALKEY);
        r->is_slotwire = relays || line_begins(r, "+" JSON_CAPA_REPLY);
        r->hello = (struct hello_reply){.module = relays ? JSON_MODULE_VALKEY : JSON_MODULE_NONE};
        if (line_begins(r, "+" JSON_CAPA_REPLY " ")) {
            r->hello.module = JSON_MODULE_REDIS;
            r->hello.json_version = (uint32_t)strtoul(strrchr(r->line, ' '), NULL, 10);
        }
    } else if (r->phase == PHASE_VERSION) {
        r->is_valkey = r->line[0] == '+';
    }
}

/* An old primary that does not know an option can be followed all the same. */
static void reply_replconf(struct replica *r, const struct replica_event *e,
                           struct replica_actions *a)
{
    static const char *const options[] = {
        [PHASE_PORT] = "listening-port", [PHASE_IP] = "ip-address", [PHASE_CAPA] = "capa"};
    if (line_begins(r, "-WRONGNODE")) {
        tell(a, true, "Another node has the primary's address; waiting for the new address: %s",
             r->line);
        give_up(r, a);
        return;
    }
    if (r->line[0] == '-' && r->phase < PHASE_VERSION) /* no Redis knows the later ones */
        tell(a, false, "(Non critical) The primary does not understand REPLCONF %s: %s",
             options[r->phase], r->line);
    if (!r->dual)
        module_note(r);
    r->phase = r->phase == PHASE_PORT && !r->has_ip ? PHASE_CAPA : r->phase + 1;
    if (r->phase == PHASE_NODE_ID && !r->has_node_id)
        r->phase++;
    if (r->phase != PHASE_HELLO)
        return;
    if (r->dual)
        ask_snapshot(r, a);
    else if (!r->is_slotwire)
        ask_module(r, a);
    else
        ask_sync(r, e, a);
}

static void reply_hello(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    r->deadline_us = e->now_us + e->settings->timeout_us;
    enum resp_read result = hello_reply_read(&r->hello, e->bytes, &a->used);
    if (result == READ_DONE) {
        if (r->hello.is_error && r->is_valkey) /* its rules do no harm if it lacks the module */
            r->hello.module = JSON_MODULE_VALKEY;
        ask_sync(r, e, a);
    } else if (result == READ_INVALID) {
        tell(a, true, "The primary's reply to HELLO is not valid RESP2, or longer than %d bytes",
             HELLO_REPLY_MAX_BYTES);
        give_up(r, a);
    }
}

static bool replid_parse(const char *text, char replid[REPL_ID_SIZE + 1])
{
    if (strspn(text, "0123456789abcdef") != REPL_ID_SIZE)
        return false;
    memcpy(replid, text, REPL_ID_SIZE);
    replid[REPL_ID_SIZE] = '\0';
    return true;
}

static void transfer(struct replica *r, enum replica_transfer kind, struct replica_actions *a)
{
    r->phase = kind == REPLICA_TRANSFER_FULL ? PHASE_PAYLOAD : PHASE_STREAM;
    r->deadline_us = UINT64_MAX;
    a->transfer = kind;
    a->module = r->hello.module;
    a->json_version = r->hello.json_version;
    a->direct = r->direct && kind == REPLICA_TRANSFER_FULL;
    r->direct_failed |= a->direct; /* until REPLICA_EVENT_SYNCED */
}

/* "+FULLRESYNC <replid> <offset>" */
static bool full_parse(const char *line, struct replica_actions *a)
{
    const char *replid = line + strlen("+FULLRESYNC");
    int64_t offset;
    if (*replid++ != ' ' || !replid_parse(replid, a->replid) || replid[REPL_ID_SIZE] != ' ' ||
        !parse_i64(slice_str(replid + REPL_ID_SIZE + 1), &offset) || offset < 0)
        return false;
    a->offset = (uint64_t)offset;
    return true;
}

/* "+CONTINUE", with a new name of the stream behind it since PSYNC2. */
static bool partial_parse(const struct replica *r, struct replica_actions *a)
{
    const char *rest = r->line + strlen("+CONTINUE");
    if (!r->asked)
        return false;
    a->offset = r->asked_offset - 1;
    if (*rest == '\0') {
        memcpy(a->replid, r->asked_replid, sizeof(a->replid));
        return true;
    }
    return *rest == ' ' && replid_parse(rest + 1, a->replid) && rest[1 + REPL_ID_SIZE] == '\0';
}

static void reply_psync(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    r->stream_us = e->now_us;
    if (line_begins(r, "+FULLRESYNC") && full_parse(r->line, a)) {
        tell(a, false, "Full resync from primary: %s:%llu", a->replid,
             (unsigned long long)a->offset);
        transfer(r, REPLICA_TRANSFER_FULL, a);
        return;
    }
    if (line_begins(r, "+CONTINUE") && partial_parse(r, a)) {
        tell(a, false, "Successful partial resynchronization with the primary: %s:%llu", a->replid,
             (unsigned long long)a->offset);
        transfer(r, REPLICA_TRANSFER_PARTIAL, a);
        return;
    }
    if (r->dual_offered && strcmp(r->line, "+DUALCHANNELSYNC") == 0) {
        r->dual = a->open_rdb = true;
        r->phase = PHASE_CONNECTING;
        return;
    }
    if (is_temporary_error(r))
        tell(a, false, "The primary is currently unable to PSYNC but should be in the future: %s",
             r->line);
    else {
        tell(a, true, "Unexpected reply to PSYNC from the primary: %s", r->line);
        a->refused = true;
    }
    give_up(r, a);
}

/* "$ENDOFF:<offset> <replid> <database> <client id>". The payload names the database too. */
static bool end_offset_parse(struct replica *r, struct slice *client_id)
{
    const char *text = r->line + strlen("$ENDOFF:"), *space = strchr(text, ' ');
    int64_t offset;
    uint64_t id;
    if (space == NULL || !parse_i64(slice_from(text, (size_t)(space - text)), &offset) ||
        offset < 0 || !replid_parse(space + 1, r->asked_replid))
        return false;
    text = space + 1 + REPL_ID_SIZE;
    if (*text != ' ' || (space = strchr(text + 1, ' ')) == NULL)
        return false;
    r->asked = true;
    r->asked_offset = (uint64_t)offset + 1;
    *client_id = slice_str(space + 1);
    return parse_u64(*client_id, &id);
}

static void reply_end_offset(struct replica *r, struct replica_actions *a)
{
    struct slice id;
    if (!line_begins(r, "$ENDOFF:") || !end_offset_parse(r, &id)) {
        dual_fail(r, a);
        return;
    }
    r->phase = PHASE_RDB_ID;
    struct slice replconf = request_begin(r);
    request_append(&r->request, (struct slice[]){replconf, slice_str("set-rdb-client-id"), id}, 3);
    request_send(r, a);
}

/* Not pipelined with the REPLCONF: Valkey rejects PSYNC while a reply is pending. */
static void reply_rdb_id(struct replica *r, struct replica_actions *a)
{
    char offset[24];
    snprintf(offset, sizeof(offset), "%llu", (unsigned long long)r->asked_offset);
    r->phase = PHASE_CONTINUE;
    (void)request_begin(r);
    request_append(
        &r->request,
        (struct slice[]){slice_str("PSYNC"), slice_str(r->asked_replid), slice_str(offset)}, 3);
    request_send(r, a);
}

static void reply_continue(struct replica *r, struct replica_actions *a)
{
    if (!line_begins(r, "+CONTINUE") || !partial_parse(r, a)) {
        dual_fail(r, a);
        return;
    }
    tell(a, false, "Dual-channel full resync from primary: %s:%llu", a->replid,
         (unsigned long long)a->offset);
    transfer(r, REPLICA_TRANSFER_FULL, a);
    a->dual = true;
}

static bool is_dual_refusal(const struct replica *r)
{
    bool required = r->phase == PHASE_AUTH || r->phase == PHASE_CAPA || r->phase == PHASE_RDB_ID;
    return r->dual && required && r->line[0] != '+';
}

static void on_line(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    if (r->line[0] == '\0')
        return; /* it prepares something and says that it is there */
    if (is_dual_refusal(r))
        dual_fail(r, a);
    else if (r->phase == PHASE_PING)
        reply_ping(r, e, a);
    else if (r->phase == PHASE_AUTH)
        reply_auth(r, a);
    else if (r->phase == PHASE_PSYNC)
        reply_psync(r, e, a);
    else if (r->phase == PHASE_END_OFFSET)
        reply_end_offset(r, a);
    else if (r->phase == PHASE_RDB_ID)
        reply_rdb_id(r, a);
    else if (r->phase == PHASE_CONTINUE)
        reply_continue(r, a);
    else
        reply_replconf(r, e, a);
}

/* At most one line per step. */
static void on_bytes(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    struct slice in = e->bytes;
    enum resp_read result = resp_line_take(&r->reader, r->line, sizeof(r->line), &in);
    bool awaited =
        r->phase >= PHASE_PING && r->phase < PHASE_PAYLOAD && e->rdb == replica_reads_rdb(r);
    a->used = e->bytes.len - in.len;
    if (!awaited || result == READ_INVALID || memchr(e->bytes.data, '\0', a->used) != NULL) {
        tell(a, true, "Unexpected reply from the primary during the handshake: %s",
             awaited ? "the line is too long or contains a NUL byte" : "no reply was due");
        give_up(r, a);
        return;
    }
    r->deadline_us = e->now_us + e->settings->timeout_us;
    if (result == READ_DONE)
        on_line(r, e, a);
}

/* ---- the step ---- */

static void on_stuck(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    tell(a, true,
         "Replication has stopped: %s. Correct the cause, then restart replication with REPLICAOF "
         "(in a cluster, CLUSTER REPLICATE)",
         e->why);
    /* A command that cannot be taken would come first again. */
    r->anew |= r->phase == PHASE_STREAM;
    r->phase = PHASE_STUCK;
    r->deadline_us = UINT64_MAX;
}

static void failure_note(struct replica *r, const struct replica_event *e)
{
    bool streamed = r->phase == PHASE_STREAM;
    if (streamed && e->now_us - r->stream_us >= REPLICA_GOOD_US)
        r->failures = 0;
    r->failures += e->lost;
    r->anew |= e->lost && streamed;
}

static void on_down(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    if (!link_is_here(r))
        return;
    failure_note(r, e);
    if (r->failures >= FAILURES_MAX) {
        on_stuck(r, e, a);
        return;
    }
    tell(a, true, "%s: %s",
         r->phase == PHASE_CONNECTING ? "Error condition on the socket for SYNC"
                                      : "Connection with the primary lost",
         e->why);
    wait_for_next(r);
    /* A stream that has been good for a while is taken up again at once. */
    if (r->deadline_us < e->now_us)
        r->deadline_us = e->now_us;
}

void replica_step(struct replica *r, const struct replica_event *e, struct replica_actions *a)
{
    *a = (struct replica_actions){0};
    switch (e->kind) {
    case REPLICA_EVENT_FOLLOW:
        a->close = link_is_here(r);
        r->failures = 0;
        attempt(r, e, a);
        return;
    case REPLICA_EVENT_STOP:
        a->close = link_is_here(r);
        r->phase = PHASE_OFF;
        r->direct_failed = r->dual_refused = false;
        return;
    case REPLICA_EVENT_LEAD:
        r->anew = false;
        return;
    case REPLICA_EVENT_TICK:
        if (r->phase >= PHASE_WAIT)
            on_tick(r, e, a);
        return;
    case REPLICA_EVENT_UP:
        on_up(r, e, a);
        return;
    case REPLICA_EVENT_BYTES:
        if (r->phase == PHASE_HELLO)
            reply_hello(r, e, a);
        else
            on_bytes(r, e, a);
        return;
    case REPLICA_EVENT_DOWN:
        on_down(r, e, a);
        return;
    case REPLICA_EVENT_STUCK:
        failure_note(r, e);
        on_stuck(r, e, a);
        return;
    case REPLICA_EVENT_SYNCED:
        if (r->phase == PHASE_PAYLOAD)
            r->phase = PHASE_STREAM;
        r->stream_us = e->now_us;
        r->anew = r->direct_failed = r->dual_refused = false;
        return;
    }
}

enum repl_link_state replica_link_state(const struct replica *r)
{
    switch (r->phase) {
    case PHASE_OFF:
        return REPL_LINK_NONE;
    case PHASE_STUCK:
    case PHASE_WAIT:
        return REPL_LINK_CONNECT;
    case PHASE_CONNECTING:
        return r->dual ? REPL_LINK_HANDSHAKE : REPL_LINK_CONNECTING;
    case PHASE_PAYLOAD:
        return REPL_LINK_SYNC;
    case PHASE_STREAM:
        return REPL_LINK_CONNECTED;
    default:
        return REPL_LINK_HANDSHAKE;
    }
}

bool replica_is_stuck(const struct replica *r)
{
    return r->phase == PHASE_STUCK;
}

uint64_t replica_next_us(const struct replica *r)
{
    return r->phase == PHASE_OFF ? UINT64_MAX : r->deadline_us;
}
