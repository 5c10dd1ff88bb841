/* A RESP2 client, for one thread of the scenario. All zero is disconnected. */
#pragma once
#include <hiredis/hiredis.h>
#include "os.h"

struct client {
    const struct host *to; /* NULL: not connected */
    int fd;
    redisReader *reader;
    redisReply *reply; /* the last; valid until the next is received */
};

/* Keeps a connection to the same host. Returns false if there is none in time. */
bool client_connect(struct client *c, const struct host *to);
void client_close(struct client *c);
/* These disconnect, and return false or NULL, after an error or the timeout. */
bool client_send(struct client *c, const void *bytes, size_t len);
const redisReply *client_receive(struct client *c, uint64_t timeout_ns);
/* Sends an inline command, and returns its reply. */
const redisReply *client_call(struct client *c, const struct host *to, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* These take NULL for a reply that did not arrive. */
bool reply_is_error(const redisReply *r, const char *prefix);
bool reply_is_good(const redisReply *r);
bool reply_contains(const redisReply *r, const char *text);
/* Returns the start of the value of a line "NAME:VALUE", or "". */
const char *reply_field(const redisReply *r, const char *name);
void reply_print(struct text *to, const redisReply *r);
/* Returns the start of the reply as text, until the next call. */
const char *reply_summary(const redisReply *r);
