#include "command_sink.h"

bool command_item_next(struct command_sink *s, struct object_iter *it, struct frozen_item *item)
{
    enum frozen_step step = FROZEN_END;
    while (!s->stopped && (step = object_iter_next(it, item)) == FROZEN_AGAIN)
        s->pause(s);
    if (step == FROZEN_END && it->view && frozen_failed(it->view))
        s->stopped = s->no_memory = true;
    return step == FROZEN_ITEM && !s->stopped;
}

static void word_add(struct command_batch *b, struct slice word)
{
    if (word.len > sizeof(b->bytes) - b->len) {
        b->borrows = true;
    } else if (word.len > 0) {
        word.data = memcpy(b->bytes + b->len, word.data, word.len);
        b->len += word.len;
    }
    b->argv[b->argc++] = word;
}

static void batch_send(struct command_batch *b)
{
    if (b->argc > 2)
        b->sink->write(b->sink, b->argv, b->argc, 0);
    if (b->sent)
        b->sent(b);
    b->argc = 2;
    b->len = 0;
    b->borrows = false;
    b->sink->pause(b->sink);
}

void command_batch_add(struct command_batch *b, struct slice first, const struct slice *second)
{
    word_add(b, first);
    if (second)
        word_add(b, *second);
    if (b->argc == count_of(b->argv) || b->borrows)
        batch_send(b);
}

bool command_batch_run(struct command_batch *b, const struct rdb_value *v, const char *name,
                       void (*add)(struct command_batch *b, const struct frozen_item *item))
{
    struct object_iter it;
    struct frozen_item item;
    b->argv[b->argc++] = slice_str(name);
    b->argv[b->argc++] = b->sink->key;
    object_iter_init(&it, v->type, v->object, v->frozen);
    while (command_item_next(b->sink, &it, &item))
        add(b, &item);
    batch_send(b);
    return true;
}
