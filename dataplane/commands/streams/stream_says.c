/* What replicas are told of streams: ids, trims and groups as they have become. */
#include <stdlib.h>
#include <string.h>
#include "propagate.h"
#include "reserve.h"
#include "stream_args.h"

/* Like call_says_with(), but omits each LIMIT before argv[options_end]. Only a replica accepts it
 * together with "=", so a tool that replays the stream or the AOF as a client would lose the write.
 * No argument of another option of such a command can be "LIMIT". */
static void says_without_limit(struct call *c, uint32_t options_end, const struct say_word *words,
                               uint32_t count)
{
    struct slice few[16];
    struct slice *argv = c->argc <= count_of(few) ? few : must_malloc(c->argc * sizeof(*argv));
    memcpy(argv, c->argv, c->argc * sizeof(*argv));
    for (uint32_t i = 0; i < count; i++)
        argv[words[i].at] = words[i].word;
    uint32_t argc = 2;
    for (uint32_t i = 2; i < c->argc; i++) {
        if (i < options_end && slice_equal_word(argv[i], "limit"))
            i++;
        else
            argv[argc++] = argv[i];
    }
    repl_command(c->worker, argv, argc);
    if (argv != few)
        free(argv);
}

void stream_says_trimmed(struct call *c, const struct xstream *s, const struct stream_trim_args *t,
                         uint32_t id_at, struct xstream_id id)
{
    struct say_word words[3];
    char id_text[XSTREAM_ID_TEXT_SIZE], first_text[XSTREAM_ID_TEXT_SIZE];
    uint32_t count = 0;
    if (!repl_is_on(c->worker))
        return;
    if (id_at)
        words[count++] = (struct say_word){id_at, xstream_id_text(id_text, id)};
    if (t->trim.by != XSTREAM_TRIM_NONE && t->trim.approx) {
        /* Redis names the first entry of the first node, which may be deleted. */
        struct ordered_pos first = ordered_map_first(&s->nodes);
        struct xstream_id edge =
            first.leaf ? xstream_key_id(ordered_row(first)->key) : XSTREAM_ID_MAX;
        struct slice kept = t->trim.by == XSTREAM_TRIM_LENGTH
                                ? call_number(first_text, (int64_t)s->length)
                                : xstream_id_text(first_text, edge);
        words[count++] = (struct say_word){t->threshold_at - 1, SAY("=")};
        words[count++] = (struct say_word){t->threshold_at, kept};
    }
    if (t->limit_at)
        says_without_limit(c, t->limit_at, words, count);
    else
        call_says_with(c, words, count);
}

void stream_says_added(struct call *c, struct xstream_id id, uint32_t pairs_at)
{
    struct slice few[16], *argv = few;
    char id_text[XSTREAM_ID_TEXT_SIZE];
    uint32_t words = c->argc - pairs_at;
    if (!repl_is_on(c->worker))
        return;
    if (3 + words > count_of(few))
        argv = must_malloc((3 + words) * sizeof(*argv));
    argv[0] = SAY("XADD");
    argv[1] = c->argv[1];
    argv[2] = xstream_id_text(id_text, id);
    memcpy(argv + 3, c->argv + pairs_at, words * sizeof(*argv));
    repl_command(c->worker, argv, 3 + words);
    if (argv != few)
        free(argv);
}

void stream_says_pending(struct call *c, const struct key *key, const struct xstream_group *g,
                         struct xstream_id id, const struct xstream_nack *nack)
{
    const struct xstream_consumer *consumer = nack->consumer;
    call_says(c, SAY("XCLAIM"), key->name, slice_from(g->name, g->name_len),
              slice_from(consumer->name, consumer->name_len), SAY("0"), SAY_ID(id), SAY("TIME"),
              SAY_I64(nack->delivered_ms), SAY("RETRYCOUNT"), SAY_I64((int64_t)nack->deliveries),
              SAY("FORCE"), SAY("JUSTID"), SAY("LASTID"), SAY_ID(g->last_id));
}

void stream_says_last_id(struct call *c, const struct key *key, const struct xstream_group *g)
{
    call_says(c, SAY("XGROUP"), SAY("SETID"), key->name, slice_from(g->name, g->name_len),
              SAY_ID(g->last_id), SAY("ENTRIESREAD"), SAY_I64(g->entries_read));
}

void stream_says_consumer(struct call *c, const struct key *key, const struct xstream_group *g,
                          const struct xstream_consumer *consumer)
{
    call_says(c, SAY("XGROUP"), SAY("CREATECONSUMER"), key->name, slice_from(g->name, g->name_len),
              slice_from(consumer->name, consumer->name_len));
}

/* No entry has the ID 0-0, so this claims nothing. */
void stream_says_seen(struct call *c, const struct key *key, const struct xstream_group *g,
                      const struct xstream_consumer *consumer)
{
    call_says(c, SAY("XCLAIM"), key->name, slice_from(g->name, g->name_len),
              slice_from(consumer->name, consumer->name_len), SAY("0"), SAY("0-0"), SAY("JUSTID"));
}
