#include "kept_replies.h"
#include <stdlib.h>
#include "exec_worker.h"
#include "redirect.h"

#define CLUSTER_TEXTS 8

struct kept_replies {
    struct cluster_text {
        struct admin_text *text; /* NULL: unused */
        char subcommand[8];
        uint8_t family;
        bool resp3;
    } cluster[CLUSTER_TEXTS];
    struct table_text {
        struct admin_text *text; /* may be NULL */
        uint64_t config_version; /* from before the text was written */
    } tables[KEPT_TABLES][2];
};

/* Queues a large text by reference, so that a storm of CLUSTER SLOTS copies nothing. Its last line
 * end is copied, as after any other reference in a reply. */
void reply_shared(struct reply *r, struct admin_text *text)
{
    enum { REFERENCE_BYTES_MIN = 16384 };
    size_t referenced = r->muted || text->len < REFERENCE_BYTES_MIN ? 0 : text->len - 2;
    if (referenced > 0)
        outbuf_append_ref(r->out, (const uint8_t *)text->data, referenced, admin_text_put,
                          admin_text_get(text));
    reply_raw(r, slice_from(text->data + referenced, text->len - referenced));
}

/* Returns NULL if there is no memory. */
static struct kept_replies *kept_of(struct worker *w)
{
    if (!w->exec->kept_replies)
        w->exec->kept_replies = calloc(1, sizeof(struct kept_replies));
    return w->exec->kept_replies;
}

void kept_replies_free(struct worker *w)
{
    struct kept_replies *kept = w->exec->kept_replies;
    if (!kept)
        return;
    for (unsigned i = 0; i < CLUSTER_TEXTS; i++)
        admin_text_put(kept->cluster[i].text);
    for (unsigned i = 0; i < 2 * KEPT_TABLES; i++)
        admin_text_put(kept->tables[i / 2][i % 2].text);
    free(kept);
}

/* ---- the topology ---- */

static bool is_current(const struct admin_text *text)
{
    return text && atomic_load_explicit(&text->current, memory_order_relaxed);
}

void kept_cluster_store(struct worker *w, const struct admin_request *answered)
{
    struct kept_replies *kept = is_current(answered->shared) ? kept_of(w) : NULL;
    struct cluster_text *unused = NULL;
    for (unsigned i = 0; kept && i < CLUSTER_TEXTS; i++) {
        struct cluster_text *t = &kept->cluster[i];
        if (t->text != answered->shared && is_current(t->text))
            continue;
        admin_text_put(t->text);
        t->text = NULL;
        unused = t;
    }
    if (!unused || answered->words[0].len >= sizeof(unused->subcommand))
        return;
    *unused = (struct cluster_text){.text = admin_text_get(answered->shared),
                                    .family = answered->family,
                                    .resp3 = answered->resp3};
    memcpy(unused->subcommand, answered->words[0].data, answered->words[0].len);
}

bool kept_cluster_reply(struct call *c, struct slice subcommand)
{
    const struct kept_replies *kept = c->worker->exec->kept_replies;
    for (unsigned i = 0; kept && i < CLUSTER_TEXTS; i++) {
        const struct cluster_text *t = &kept->cluster[i];
        if (is_current(t->text) && t->resp3 == (c->reply->protocol == 3) &&
            slice_equal_word(subcommand, t->subcommand) && t->family == client_family(c->session)) {
            reply_shared(c->reply, t->text);
            return true;
        }
    }
    return false;
}

/* ---- the command table ---- */

/* Returns NULL if there is no memory. */
static struct admin_text *table_encode(uint8_t protocol, void (*write)(struct reply *r))
{
    struct outbuf out = {.may_fail = true};
    write(&(struct reply){.out = &out, .protocol = protocol});
    char *data = out.failed ? NULL : malloc(out.len);
    size_t len = data ? outbuf_take(&out, (uint8_t *)data, out.len) : 0;
    outbuf_clear(&out);
    return data ? admin_text_new(data, len) : NULL;
}

static struct admin_text *table_get(struct table_text *t, uint8_t protocol,
                                    void (*write)(struct reply *r))
{
    uint64_t version = config_get()->version;
    if (!t->text || t->config_version != version) {
        admin_text_put(t->text);
        *t = (struct table_text){table_encode(protocol, write), version};
    }
    return t->text;
}

void kept_table_reply(struct call *c, enum kept_table table, void (*write)(struct reply *r))
{
    /* The reply to a nested call may go to a script instead of a send queue. */
    struct kept_replies *kept = c->nested ? NULL : kept_of(c->worker);
    uint8_t protocol = c->reply->protocol;
    struct admin_text *text =
        kept ? table_get(&kept->tables[table][protocol == 3], protocol, write) : NULL;
    if (text)
        reply_shared(c->reply, text);
    else
        write(c->reply);
}
