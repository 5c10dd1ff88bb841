#include "client_names.h"
#include <stdlib.h>
#include "session_private.h"

struct client_names {
    struct client_names *next; /* in the list of shared records */
    uint32_t clients;          /* reference count */
    bool shared;
    uint32_t bytes;
    uint32_t at[CLIENT_ATTRS]; /* offset of each NUL-terminated attribute in text */
    char text[];
};

const char *client_attr(const struct session *s, enum client_attr which)
{
    return s->names ? s->names->text + s->names->at[which] : "";
}

/* Returns NULL when out of memory, or if the attributes exceed 4 GB. */
static struct client_names *names_new(const struct slice words[CLIENT_ATTRS])
{
    size_t bytes = 0;
    for (int i = 0; i < CLIENT_ATTRS; i++)
        bytes += words[i].len + 1;
    struct client_names *n = bytes <= UINT32_MAX ? malloc(sizeof(*n) + bytes) : NULL;
    if (!n)
        return NULL;
    *n = (struct client_names){.clients = 1, .bytes = (uint32_t)bytes};
    uint32_t at = 0;
    for (int i = 0; i < CLIENT_ATTRS; i++) {
        n->at[i] = at;
        if (words[i].len > 0)
            memcpy(n->text + at, words[i].data, words[i].len);
        at += (uint32_t)words[i].len;
        n->text[at++] = '\0';
    }
    return n;
}

static void names_put(struct session_list *l, struct client_names *n)
{
    if (!n || --n->clients > 0)
        return;
    if (n->shared) {
        struct client_names **place = &l->names;
        while (*place != n)
            place = &(*place)->next;
        *place = n->next;
        l->names_shared--;
    }
    free(n);
}

/* Returns an equal shared record and frees n, or returns n, which it shares if possible. */
static struct client_names *names_share(struct session_list *l, struct client_names *n)
{
    if (n->text[n->at[CLIENT_NAME]] || n->bytes > CLIENT_NAMES_SHARED_BYTES)
        return n;
    for (struct client_names *other = l->names; other; other = other->next) {
        if (other->bytes == n->bytes && memcmp(other->text, n->text, n->bytes) == 0) {
            free(n);
            other->clients++;
            return other;
        }
    }
    if (l->names_shared == CLIENT_NAMES_SHARED)
        return n;
    n->shared = true;
    n->next = l->names;
    l->names = n;
    l->names_shared++;
    return n;
}

bool client_attr_set(struct session *s, enum client_attr which, struct slice word)
{
    struct session_list *l = s->worker->sessions;
    struct client_names *old = s->names;
    struct slice words[CLIENT_ATTRS];
    size_t len = 0;
    for (int i = 0; i < CLIENT_ATTRS; i++) {
        words[i] = i == (int)which ? word : slice_str(client_attr(s, (enum client_attr)i));
        len += words[i].len;
    }
    struct client_names *now = len > 0 ? names_new(words) : NULL;
    if (!now && word.len > 0)
        return false;
    s->names = now ? names_share(l, now) : NULL;
    names_put(l, old);
    return true;
}

void client_attrs_drop(struct session *s)
{
    names_put(s->worker->sessions, s->names);
    s->names = NULL;
}

size_t client_attrs_mem_bytes(const struct session *s)
{
    return s->names && !s->names->shared ? sizeof(*s->names) + s->names->bytes : 0;
}
