#include "repl_value.h"
#include "command_sink.h"

struct log_sink {
    struct command_sink sink;
    struct worker *worker;
    struct pace pace;
    uint32_t words; /* since the last pause */
};

static void sink_write(struct command_sink *sink, const struct slice *words, size_t count,
                       size_t more)
{
    struct log_sink *s = container_from(sink, struct log_sink, sink);
    CHECK(more == 0);
    repl_command(s->worker, words, (uint32_t)count);
    s->words += (uint32_t)count;
}

static void sink_pause(struct command_sink *sink)
{
    struct log_sink *s = container_from(sink, struct log_sink, sink);
    pace_step(&s->pace, s->words);
    s->words = 0;
}

void repl_value(struct worker *w, struct slice key, const struct rdb_value *v, struct pace pace)
{
    struct log_sink s = {{.write = sink_write, .pause = sink_pause, .key = key}, w, pace, 0};
    CHECK(object_type(v->type)->commands(v, &s.sink) && !s.sink.stopped);
}

void repl_value_omitted(struct worker *w, struct slice key, const struct rdb_value *v,
                        struct pace pace)
{
    struct log_sink s = {{.write = sink_write, .pause = sink_pause, .key = key}, w, pace, 0};
    if (rdb_value_is_lossy(v))
        object_type(v->type)->omitted_commands(v->object, &s.sink);
}
