#include "rdb_commands.h"
#include "dump_payload.h"
#include "hash.h"
#include "request.h"
#include "zset.h"

#define FREE_BUDGET 256
#define WORD slice_str

static void sink_write(struct command_sink *sink, const struct slice *words, size_t count,
                       size_t more)
{
    struct rdb_commands *c = container_from(sink, struct rdb_commands, sink);
    if (!c->in_command)
        request_put_head(c->out, '*', count + more);
    for (size_t i = 0; i < count; i++)
        request_put_word(c->out, words[i]);
    c->in_command = more > 0;
    c->written += more == 0;
}

static void sink_pause(struct command_sink *sink)
{
    struct rdb_commands *c = container_from(sink, struct rdb_commands, sink);
    sink->no_memory |= c->out && c->out->failed;
    sink->stopped = sink->stopped || sink->no_memory || !c->pause(c, c->written);
    c->written = 0;
}

static void restore_write(struct rdb_commands *c, const struct rdb_value *v, int64_t expiry_ms)
{
    struct command_sink *sink = &c->sink;
    struct dump_payload p;
    dump_payload_begin(&p, v, false);
    while (!sink->stopped && !dump_payload_step(&p))
        sink_pause(sink);
    if (!sink->stopped) {
        sink_write(sink, (struct slice[]){WORD("RESTORE"), sink->key, SINK_NUMBER(expiry_ms)}, 3,
                   3);
        request_put_head(c->out, '$', p.out.len);
        outbuf_splice(c->out, &p.out);
        outbuf_append(c->out, "\r\n", 2);
        SINK_COMMAND(sink, WORD("REPLACE"), WORD("ABSTTL"));
    }
    dump_payload_fini(&p);
}

/* Returns false if only RESTORE can create the value. */
static bool parts_write(struct command_sink *sink, const struct rdb_value *v)
{
    SINK_COMMAND(sink, WORD("UNLINK"), sink->key);
    if (v->object)
        return object_type(v->type)->commands(v, sink);
    struct slice part;
    for (size_t at = 0; !sink->stopped && (part = bigstr_peek(v->big, at)).len; at += part.len) {
        SINK_COMMAND(sink, WORD("APPEND"), sink->key, part);
        sink_pause(sink);
    }
    return true;
}

/* expiry_ms is 0 for a key without a TTL. */
static void value_write(struct rdb_commands *c, const struct rdb_value *v, int64_t expiry_ms)
{
    struct command_sink *sink = &c->sink;
    if (!v->big && !v->object) {
        struct slice argv[] = {WORD("SET"), sink->key, v->text, WORD("PXAT"),
                               SINK_NUMBER(expiry_ms)};
        sink_write(sink, argv, expiry_ms ? 5 : 3, 0);
        return;
    }
    size_t bytes = v->big ? bigstr_len(v->big) : object_expanded_bytes(v->type, v->object);
    /* A document has no parts, and JSON.SET is subject to json-max-document-size. */
    if (bytes <= RDB_COMMANDS_SMALL_BYTES || v->type == OBJ_JSON || !parts_write(sink, v))
        restore_write(c, v, expiry_ms);
    else if (expiry_ms)
        SINK_COMMAND(sink, WORD("PEXPIREAT"), sink->key, SINK_NUMBER(expiry_ms));
}

static enum rdb_result key_convert(void *arg, const struct rdb_file *file, struct rdb_value *v)
{
    struct rdb_commands *c = arg;
    c->sink.key = file->name;
    c->value = v;
    c->out = c->route(c, key_slot(file->name), (uint16_t)file->database);
    if (c->out)
        value_write(c, v, file->expiry_ms == EXPIRY_NONE ? 0 : file->expiry_ms + !file->expiry_ms);
    while (v->object && !object_free_some(v->type, v->object, FREE_BUDGET))
        sink_pause(&c->sink);
    while (v->big && !bigstr_put_some(v->big, &(uint32_t){FREE_BUDGET}))
        sink_pause(&c->sink);
    sink_pause(&c->sink);
    return c->sink.no_memory ? RDB_NO_MEMORY : c->sink.stopped ? RDB_INVALID : RDB_DONE;
}

bool rdb_commands_key_expired(const struct rdb_commands *c, int64_t now_ms)
{
    const struct rdb_value *v = c->value;
    if (c->load.file.expiry_ms != EXPIRY_NONE && c->load.file.expiry_ms <= now_ms)
        return true;
    return v->type == OBJ_HASH && hash_has_times(v->object) &&
           hash_passed(v->object, now_ms + 1) == hash_count(v->object);
}

void rdb_commands_init(struct rdb_commands *c, const struct config *config, unsigned databases)
{
    c->sink = (struct command_sink){.write = sink_write, .pause = sink_pause, .extended = true};
    c->written = 0;
    c->in_command = false;
    rdb_load_init(&c->load, &(struct rdb_load_options){.limits = type_limits_of(config),
                                                       .databases = databases,
                                                       .followed = true,
                                                       .key = key_convert,
                                                       .arg = c});
}
