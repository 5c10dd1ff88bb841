#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "array_grow.h"
#include "cluster_core.h"
#include "reserve.h"

#define ERROR_MAX 400

static void text_reply(struct cluster *c, uint64_t id, const char *text, size_t len)
{
    struct cluster_action *action = cluster_emit(c, CLUSTER_ACTION_REPLY);
    action->reply.id = id;
    action->reply.text = must_malloc(len);
    memcpy(action->reply.text, text, len);
    action->reply.len = len;
}

void cluster_admin_ok(struct cluster *c, const struct cluster_admin *admin)
{
    text_reply(c, admin->id, "+OK\r\n", 5);
}

static size_t error_format(char text[ERROR_MAX], const char *format, va_list args)
{
    char message[ERROR_MAX - 8];
    vsnprintf(message, sizeof(message), format, args);
    for (char *at = message; *at; at++)
        if (*at == '\r' || *at == '\n')
            *at = ' '; /* an argument must not end the reply */
    return (size_t)snprintf(text, ERROR_MAX, "-ERR %s\r\n", message);
}

void cluster_admin_error(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...)
{
    char text[ERROR_MAX];
    va_list args;
    va_start(args, format);
    size_t len = error_format(text, format, args);
    va_end(args);
    text_reply(c, admin->id, text, len);
}

void admin_syntax_error(struct cluster *c, const struct cluster_admin *admin)
{
    cluster_admin_error(c, admin, "syntax error");
}

/* ---- replies that wait ---- */

static struct cluster_pending *pending_add(struct cluster *c, const struct cluster_admin *admin,
                                           const char *text)
{
    if (c->pending_count == CLUSTER_PENDING_MAX) {
        cluster_admin_error(
            c, admin, "too many CLUSTER commands are waiting for cluster-config-file to be saved");
        return NULL;
    }
    c->pending = array_grow(c->pending, c->pending_count, sizeof(*c->pending));
    struct cluster_pending *p = &c->pending[c->pending_count++];
    *p = (struct cluster_pending){.id = admin->id};
    p->text = must_strdup(text);
    p->len = strlen(text);
    return p;
}

/* Of the view that this step publishes, if it does; else the last one has everything. */
static uint64_t version_of_step(const struct cluster *c)
{
    return c->view_version + (c->view_want == CLUSTER_WANT_NOW);
}

static void pending_add_durable(struct cluster *c, const struct cluster_admin *admin,
                                const char *text)
{
    struct cluster_pending *p = pending_add(c, admin, text);
    if (p)
        p->ticket = cluster_persist_now(c);
}

void cluster_admin_ok_settled(struct cluster *c, const struct cluster_admin *admin)
{
    pending_add_durable(c, admin, "+OK\r\n");
}

void admin_ok_seen(struct cluster *c, const struct cluster_admin *admin)
{
    struct cluster_pending *p = pending_add(c, admin, "+OK\r\n");
    if (p)
        p->version = version_of_step(c);
}

void admin_ok_ours(struct cluster *c, const struct cluster_admin *admin)
{
    uint64_t ticket = cluster_persist_ours(c);
    struct cluster_pending *p = pending_add(c, admin, "+OK\r\n");
    if (p && ticket == 0)
        p->version = version_of_step(c);
    else if (p)
        p->ticket = ticket;
}

void admin_reply_settled(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...)
{
    char text[ERROR_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    pending_add_durable(c, admin, text);
}

void cluster_pending_durable(struct cluster *c, bool ok)
{
    static const char failed[] = "-ERR error saving the cluster node config\r\n";
    uint32_t kept = 0;
    for (uint32_t i = 0; i < c->pending_count; i++) {
        struct cluster_pending *p = &c->pending[i];
        bool decided = p->version == 0 && p->ticket <= c->ticket_issued;
        if (decided && !ok) {
            text_reply(c, p->id, failed, sizeof(failed) - 1);
            free(p->text);
            continue;
        }
        if (decided)
            p->version = version_of_step(c);
        c->pending[kept++] = *p;
    }
    c->pending_count = kept;
}

void cluster_pending_settled(struct cluster *c)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < c->pending_count; i++) {
        struct cluster_pending *p = &c->pending[i];
        if (p->version == 0 || p->version > c->view_settled || p->open_version != 0 ||
            p->listed_until_us != 0) {
            c->pending[kept++] = *p;
            continue;
        }
        text_reply(c, p->id, p->text, p->len);
        free(p->text);
    }
    c->pending_count = kept;
}
