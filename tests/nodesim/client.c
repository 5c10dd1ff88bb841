#include "client.h"
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include "history.h"

#define PORT 6379
#define CONNECT_TIMEOUT_NS (100 * MS)
#define CALL_TIMEOUT_NS (3 * SECONDS)

void client_close(struct client *c)
{
    if (c->to != NULL) {
        os_close(c->fd);
        redisReaderFree(c->reader);
    }
    freeReplyObject(c->reply);
    *c = (struct client){0};
}

bool client_connect(struct client *c, const struct host *to)
{
    if (c->to == to)
        return true;
    client_close(c);
    c->fd = tcp_connect(to, PORT, CONNECT_TIMEOUT_NS);
    if (c->fd < 0)
        return false;
    c->to = to;
    c->reader = redisReaderCreate();
    return true;
}

/* Returns false at the end of the stream. */
static bool input_feed(struct client *c)
{
    char bytes[16384];
    ssize_t got = os_read(c->fd, bytes, sizeof(bytes));
    if (got > 0)
        redisReaderFeed(c->reader, bytes, (size_t)got);
    return got > 0 || (got < 0 && errno == EAGAIN);
}

bool client_send(struct client *c, const void *bytes, size_t len)
{
    uint64_t deadline_ns = now_ns + CALL_TIMEOUT_NS;
    for (size_t at = 0; at < len && c->to != NULL;) {
        ssize_t put = os_write(c->fd, (const char *)bytes + at, len - at);
        if (put > 0)
            at += (size_t)put;
        else if (errno != EAGAIN || !fd_await(c->fd, POLLIN | POLLOUT, deadline_ns) ||
                 !input_feed(c))
            client_close(c);
    }
    return c->to != NULL;
}

const redisReply *client_receive(struct client *c, uint64_t timeout_ns)
{
    uint64_t deadline_ns = now_ns + timeout_ns;
    freeReplyObject(c->reply);
    c->reply = NULL;
    while (c->to != NULL) {
        if (redisReaderGetReply(c->reader, (void **)&c->reply) != REDIS_OK)
            fail("malformed reply", "from %s: %s", c->to->ip, c->reader->errstr);
        if (c->reply != NULL)
            break;
        if (!fd_await(c->fd, POLLIN, deadline_ns) || !input_feed(c))
            client_close(c);
    }
    if (reply_is_error(c->reply, ""))
        situation_note(c->reply->str);
    return c->reply;
}

const redisReply *client_call(struct client *c, const struct host *to, const char *format, ...)
{
    char line[1024];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(line, sizeof(line) - 2, format, args);
    va_end(args);
    strcat(line, "\r\n");
    if (!client_connect(c, to) || !client_send(c, line, (size_t)len + 2))
        return NULL;
    return client_receive(c, CALL_TIMEOUT_NS);
}

bool reply_is_error(const redisReply *r, const char *prefix)
{
    return r != NULL && r->type == REDIS_REPLY_ERROR &&
           strncmp(r->str, prefix, strlen(prefix)) == 0;
}

bool reply_is_good(const redisReply *r)
{
    return r != NULL && r->type != REDIS_REPLY_ERROR;
}

bool reply_contains(const redisReply *r, const char *text)
{
    return r != NULL && r->str != NULL && strstr(r->str, text) != NULL;
}

const char *reply_field(const redisReply *r, const char *name)
{
    char start[64];
    int len = snprintf(start, sizeof(start), "\n%s:", name);
    return reply_contains(r, start) ? strstr(r->str, start) + len : "";
}

void reply_print(struct text *to, const redisReply *r)
{
    if (r == NULL || r->type == REDIS_REPLY_NIL) {
        text_printf(to, r == NULL ? "(no reply)" : "nil");
    } else if (r->type == REDIS_REPLY_INTEGER) {
        text_printf(to, "%lld", r->integer);
    } else if (r->type == REDIS_REPLY_ARRAY) {
        text_append(to, "[", 1);
        for (size_t i = 0; i < r->elements; i++) {
            text_append(to, " ", i > 0);
            reply_print(to, r->element[i]);
        }
        text_append(to, "]", 1);
    } else {
        size_t at = to->len;
        text_append(to, r->str, r->len);
        for (; at < to->len; at++)
            if (to->data[at] < ' ')
                to->data[at] = ' ';
    }
}

const char *reply_summary(const redisReply *r)
{
    static struct text text;
    text.len = 0;
    reply_print(&text, r);
    text.data[text.len < 200 ? text.len : 200] = '\0';
    return text.data;
}
