/* The session in whose name our primary's commands are executed. Its stream leads nowhere. */
#include <string.h>
#include "check.h"
#include "follower_private.h"

static void sink_kick(struct stream *s)
{
}

static struct slice sink_peek(struct stream *s)
{
    return slice_from(NULL, 0);
}

static void sink_consume(struct stream *s, size_t len)
{
}

/* The session's last act. */
static void sink_end(struct stream *s)
{
    struct follower *f = container_from(s, struct follower, sink);
    follower_settle(f); /* one that waits was cancelled, and does not count */
    f->running_end = 0;
    outbuf_clear(&s->out);
    f->session = NULL;
}

static void sink_name_peer(const struct stream *s, char *buf)
{
    const struct follower *f = container_from(s, struct follower, sink);
    strcpy(buf, "?:0");
    if (f->tcp)
        f->tcp->ops->name_peer(f->tcp, buf);
}

static void sink_name_local(const struct stream *s, char *buf)
{
    const struct follower *f = container_from(s, struct follower, sink);
    strcpy(buf, "?:0");
    if (f->tcp)
        f->tcp->ops->name_local(f->tcp, buf);
}

static const struct stream_ops sink_ops = {
    .kick = sink_kick,
    .peek = sink_peek,
    .consume = sink_consume,
    .close = sink_end,
    .abort = sink_end,
    .name_peer = sink_name_peer,
    .name_local = sink_name_local,
};

void follower_apply_begin(struct follower *f)
{
    /* The data is current, although an idle primary sends nothing until its next PING. */
    follower_heard(f);
    f->phase = FOLLOWER_APPLIES;
    f->offset = f->link->offset;
    f->sink = (struct stream){.ops = &sink_ops, .kind = STREAM_MEMORY};
    outbuf_init(&f->sink.out);
    f->session = session_new_primary(f->worker, &f->sink);
    f->applied_database = repl_log_database(f->worker->node->repl_log);
    follower_select(f, f->applied_database);
    f->session->database = f->foreign ? 0 : f->applied_database;
    follower_acknowledge(f);
}
