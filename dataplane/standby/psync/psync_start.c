/* The handshake, which decides for each slot whether it resumes or is copied. */
#include <stdlib.h>
#include "log.h"
#include "module_keys.h"
#include "psync_private.h"

#define REPLY_MAX_BYTES (1 << 20)

/* ---- the receiver's request ---- */

/* Returns true after SITE START. */
static bool request_take(struct psync *p, const struct slice *argv)
{
    if (slice_equal_word(argv[1], "start"))
        return site_ranges_parse(argv[2], p->slots.words) && parse_u64(argv[4], &p->copy_rate);
    struct psync_group from, *g = p->groups, *end = g + p->group_count;
    if (!site_ranges_parse(argv[2], from.slots.words) ||
        !site_offset_parse(argv + 3, &from.position) || !from.position.id[0])
        return false;
    while (g < end && (g->position.offset != from.position.offset ||
                       strcmp(g->position.id, from.position.id) != 0))
        g++;
    if (g < end)
        slots_add(&g->slots, &from.slots);
    else if (p->group_count < PSYNC_GROUPS_MAX)
        p->groups[p->group_count++] = from;
    return false;
}

static bool request_read(struct psync *p)
{
    struct outbuf *out = &p->stream.out;
    struct text text = {0};
    struct slice words[8];
    struct resp_command c;
    bool started = false;
    for (size_t at = 0; !started && psync_yield(p);) {
        (void)text_grow(&text, out->len, false);
        text.len += outbuf_take(out, (uint8_t *)text.data + text.len, out->len);
        for (; at < text.len && resp_parse(&p->parser, slice_from(text.data + at, text.len - at),
                                           &psync_limits, words, 8, &c) == RESP_COMMAND;
             at += c.consumed)
            started = request_take(p, c.argv);
    }
    free(text.data);
    return started;
}

/* ---- the source's replies ---- */

/* Returns the reply without its last line end, valid until the next read, or NULL. */
static const char *exchange(struct psync *p, const struct slice *argv, size_t argc)
{
    psync_send(p, argv, argc);
    for (;;) {
        while (p->in.len > 0 && (p->in.data[0] == '\n' || p->in.data[0] == '\r'))
            psync_take(p, 1); /* empty lines precede a delayed reply to PSYNC */
        const char *start = (const char *)p->in.data;
        struct resp_value v = {0};
        enum resp_read result = resp_value_take(&p->in, &v);
        if (result == READ_DONE) {
            p->buffer.data[(const char *)v.text.data + v.text.len - p->buffer.data] = '\0';
            return start;
        }
        if (result == READ_INVALID || p->in.len > REPLY_MAX_BYTES || v.number > REPLY_MAX_BYTES)
            psync_fail(p, "The source is not a Redis or Valkey server: %s", LOG_BYTES(p->in));
        if (!psync_read(p))
            return NULL;
    }
}

#define EXCHANGE(p, ...) \
    exchange(p, (struct slice[]){__VA_ARGS__}, count_of(((struct slice[]){__VA_ARGS__})))

static bool refused(struct psync *p, const char *command, const char *reply)
{
    return psync_fail(p, "The source has answered %s with: %s", command,
                      LOG_BYTES(WORD(reply ?: "")));
}

static bool introduce(struct psync *p)
{
    const struct config *config = p->worker->config;
    struct auth_request auth =
        auth_request_configured(WORD(config->site_user), config->site_password);
    const char *reply = auth.argc > 0 ? exchange(p, auth.argv, auth.argc) : "+";
    if (!reply || reply[0] != '+')
        return refused(p, "AUTH", reply);
    reply = EXCHANGE(p, WORD("REPLCONF"), WORD("capa"), WORD("eof"), WORD("capa"), WORD("psync2"),
                     WORD("capa"), WORD("field-ttl"), WORD("capa"), WORD("json-bloom"));
    if (!reply || reply[0] != '+')
        return refused(p, "REPLCONF", reply);
    return EXCHANGE(p, WORD("REPLCONF"), WORD("version"), WORD(VALKEY_VERSION)) != NULL;
}

/* ---- positions ---- */

/* Returns the text after a label in a reply to INFO, or "". */
static const char *psync_field(struct slice info, const char *label)
{
    const char *at = memmem(info.data, info.len, label, strlen(label));
    return at ? at + strlen(label) : "";
}

static int later_first(const void *a, const void *b)
{
    uint64_t x = ((const struct psync_group *)a)->position.offset;
    uint64_t y = ((const struct psync_group *)b)->position.offset;
    return (x < y) - (x > y);
}

/* Keeps the groups that the source can resume, and puts the other slots into `live`. */
static bool groups_select(struct psync *p, struct slice info)
{
    uint64_t first = strtoull(psync_field(info, "\nrepl_backlog_first_byte_offset:"), NULL, 10);
    uint64_t promotion = strtoull(psync_field(info, "\nsecond_repl_offset:"), NULL, 10);
    unsigned kept = 0;
    bool overrun = p->group_count == PSYNC_GROUPS_MAX;
    uint64_t end = strtoull(psync_field(info, "\nmaster_repl_offset:"), NULL, 10);
    bool standalone = psync_field(info, "\ncluster_enabled:")[0] != '1';
    p->live = p->slots;
    for (const struct psync_group *g = p->groups; g < p->groups + p->group_count; g++) {
        const struct site_offset *at = &g->position;
        if (strncmp(at->id, psync_field(info, "\nmaster_replid:"), REPL_ID_SIZE) != 0 &&
            (strncmp(at->id, psync_field(info, "\nmaster_replid2:"), REPL_ID_SIZE) != 0 ||
             at->offset >= promotion))
            continue;
        if (at->offset > end && psync_field(info, "\nrole:")[0] == 's')
            return psync_fail(p, "The source's replica has not reached this node's position yet");
        overrun |= at->offset + 1 < first || at->offset > end;
        slots_remove(&p->live, &g->slots);
        p->groups[kept++] = *g;
    }
    qsort(p->groups, kept, sizeof(*p->groups), later_first);
    /* If the backlog is too short for a copy, two sets of slots would overrun it in turns. The
     * commands of a standalone server span slots, so those need one common position. */
    bool split =
        kept > 0 && (slots_any(&p->live) || later_first(p->groups, p->groups + kept - 1) != 0);
    p->group_count = overrun || (standalone && split) ? 0 : kept;
    return true;
}

/* For a source without RedisJSON. A replica of that source selects the same rules. */
static enum json_rules rules_of(struct slice info)
{
    if (psync_field(info, "\nmodule:name=json")[0] == ',')
        return JSON_RULES_VALKEY;
    long major = strtol(psync_field(info, "\nvalkey_version:"), NULL, 10);
    return major >= 8 ? JSON_RULES_VALKEY_ASSUMED : JSON_RULES_REDIS;
}

static bool history_read(struct psync *p)
{
    const char *reply = EXCHANGE(p, WORD("INFO"));
    if (!reply || reply[0] != '$' || reply[1] == '-')
        return refused(p, "INFO", reply);
    struct slice info = WORD(reply);
    if (strncmp(p->job->replid, psync_field(info, "\nmaster_replid:"), strlen(p->job->replid)) != 0)
        return false; /* without an error, so that the new history is checked immediately */
    const char *version = psync_field(info, "\nmodule:name=ReJSON,ver=");
    ks_set_json_rules(p->worker->ks->shared, version[0] ? JSON_RULES_REDIS : rules_of(info));
    ks_set_json_version(p->worker->ks->shared, (uint32_t)strtoul(version, NULL, 10));
    return groups_select(p, info);
}

/* Parses "PREFIX ID", and returns the rest of the reply, or NULL. */
static const char *id_take(struct psync *p, const char *reply, const char *prefix)
{
    size_t len = strlen(prefix);
    if (!reply || strncmp(reply, prefix, len) != 0 ||
        strspn(reply + len, "0123456789abcdef") != REPL_ID_SIZE)
        return NULL;
    memcpy(p->position.id, reply + len, REPL_ID_SIZE);
    return reply + len + REPL_ID_SIZE;
}

bool psync_start(struct psync *p)
{
    if (!request_read(p) || !introduce(p) || !history_read(p))
        return false;
    bool resumes = p->group_count > 0 && !slots_any(&p->live);
    if (resumes)
        p->position = p->groups[p->group_count - 1].position;
    int64_t asked_ms = p->worker->now_ms, offset;
    const char *reply = EXCHANGE(p, WORD("PSYNC"), WORD(resumes ? p->position.id : "?"),
                                 SINK_NUMBER(resumes ? (int64_t)p->position.offset + 1 : -1));
    if (resumes && id_take(p, reply, "+CONTINUE "))
        return true;
    const char *rest = id_take(p, reply, "+FULLRESYNC ");
    if (!rest || rest[0] != ' ' || !parse_i64(WORD(rest + 1), &offset) || offset < 0)
        return refused(p, "PSYNC", reply);
    if (resumes || p->group_count == 0) {
        p->group_count = 0;
        p->live = p->slots;
    }
    p->position.offset = (uint64_t)offset;
    p->time_ms = asked_ms;
    /* The other slots need the stream from before the snapshot. A feed that ends without an error
     * is started again immediately. */
    return psync_copy(p) && p->group_count == 0;
}
