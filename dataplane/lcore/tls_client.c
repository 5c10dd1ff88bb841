#include "tls_client.h"
#include "acl_log.h"
#include "meter.h"
#include "session.h"
#include "tls_context.h"
#include "tls_stream.h"
#include "users.h"

/* A client whose certificate names no enabled user stays as it is, and can still send AUTH. */
static void on_identified(struct stream *stream, const struct tls_names *names)
{
    struct session *s = stream->user;
    const struct users *users = users_get();
    if (!s || s->flags & SESSION_CLOSING || names->count == 0)
        return;
    for (uint32_t i = 0; i < names->count; i++) {
        const struct users_row *row = users_find(users, names->names[i]);
        if (row && row->rules->enabled) {
            if (!session_log_in(s, users, row, 0)) {
                reply_error(&s->reply, REPLY_USER_FULL);
                session_close(s, true);
            }
            return;
        }
    }
    acl_log_unknown_certificate(s, names->names[names->count - 1]);
}

struct stream *tls_client_accept(struct worker *w, struct stream *below)
{
    SSL_CTX *ctx = tls_context_server();
    struct stream *stream = ctx != NULL ? tls_accept(w->tls, below, ctx) : NULL;
    enum tls_name_field field = (enum tls_name_field)w->config->tls_auth_clients_user;
    if (stream != NULL && field != TLS_NAME_OFF)
        tls_identify(stream, field, on_identified);
    if (stream != NULL && stream_has_priority(below, w->config))
        tls_prefer(stream);
    return stream;
}
