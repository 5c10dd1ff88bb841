#include "role_reply.h"
#include <stdio.h>
#include <string.h>
#include "cluster_shell_private.h"
#include "replication_cluster.h"

/* Returns a text that changes with the node's role and with its primary. */
static const char *role_of(const struct cluster *c)
{
    const char *primary_id = cluster_primary_id(c);
    if (cluster_is_primary(c))
        return "primary";
    return primary_id != NULL ? primary_id : "replica";
}

static void held_send(struct role_reply *r)
{
    if (r->held != NULL)
        admin_request_answer(r->held);
    r->held = NULL;
}

void role_reply_begin(struct cluster_shell *s)
{
    snprintf(s->role_reply.before, sizeof(s->role_reply.before), "%s", role_of(s->cluster));
    s->role_reply.has_flushed = false;
}

void role_reply_end(struct cluster_shell *s, uint64_t request_id)
{
    if (s->replication == NULL || strcmp(s->role_reply.before, role_of(s->cluster)) == 0)
        return;
    held_send(&s->role_reply);
    s->role_reply.request_id = request_id;
    s->role_reply.deletes_keys = s->role_reply.has_flushed;
}

void role_reply_send(struct cluster_shell *s, struct admin_request *request)
{
    if (request->server_id == s->role_reply.request_id && request->text[0] != '-')
        s->role_reply.held = request;
    else
        admin_request_answer(request);
}

static bool is_promoted(const struct cluster_shell *s)
{
    return !repl_shell_is_replica(s->replication) &&
           !(s->role_reply.deletes_keys && s->host.is_deleting_all(s->host.arg));
}

static bool is_due(const struct cluster_shell *s, const struct admin_request *request)
{
    const char *primary_id = cluster_primary_id(s->cluster);
    struct cluster_peer primary;
    /* A promotion needs a write barrier, which waits for the end of EXEC. */
    if (cluster_is_primary(s->cluster))
        return request->in_exec || is_promoted(s);
    /* A primary without an address cannot be followed. */
    if (primary_id == NULL || !cluster_peer_get(s->cluster, primary_id, &primary) ||
        primary.ip[0] == '\0')
        return true;
    return strcmp(s->following_id, primary_id) == 0;
}

void role_reply_round(struct cluster_shell *s)
{
    if (s->role_reply.held != NULL && is_due(s, s->role_reply.held))
        held_send(&s->role_reply);
}

void role_reply_stop(struct cluster_shell *s)
{
    if (s->role_reply.held != NULL)
        admin_request_free(s->role_reply.held);
    s->role_reply.held = NULL;
}
