#include "member_client.h"
#include "cluster_secret.h"
#include "tls_stream.h"

/* A session has first_ops only until its first input, so later requests cost nothing extra. */
static thread_local const struct stream_user_ops *session_ops;
static thread_local struct stream_user_ops first_ops;

static void encrypt_session(struct session *s)
{
    struct stream *layer = cluster_secret_accept(s->worker->tls, s->stream, SECRET_FOR_REPLICATION);
    if (layer == NULL) {
        session_close(s, false);
        return;
    }
    if (s->flags & SESSION_PRIORITY)
        tls_prefer(layer);
    layer->user = s;
    layer->user_ops = session_ops;
    layer->out.may_fail = true;
    s->stream = layer;
    s->reply.out = &layer->out;
}

static void on_first_input(struct stream *stream)
{
    struct session *s = stream->user;
    stream->user_ops = session_ops;
    if (!(s->flags & SESSION_CLOSING) && s->last_command == SESSION_NO_COMMAND &&
        cluster_secret_is_offered(stream))
        encrypt_session(s);
    stream->user_ops->readable(stream);
}

void member_client_watch(struct session *s)
{
    if (s->worker->config->cluster_secret_file[0] == '\0')
        return;
    session_ops = s->stream->user_ops;
    first_ops = *session_ops;
    first_ops.readable = on_first_input;
    s->stream->user_ops = &first_ops;
}
