/* Commands that this node sends to another server or writes to a log, as RESP arrays of bulk
 * strings. Any thread. A command of no words is written as nothing. */
#pragma once
#include "outbuf.h"
#include "slice.h"
#include "text.h"

/* For REPLCONF version: the Valkey release whose RDB data this node reads. Without it, Valkey sends
 * the format of 7.2, or refuses if that cannot hold its data. */
#define VALKEY_VERSION "9.0.0"

/* ---- AUTH ---- */

struct auth_request {
    struct slice argv[3]; /* borrowed */
    unsigned argc;        /* 0: there is no password, so nothing is sent and no reply is due */
};

/* A user or password whose data is NULL is absent; an empty one is sent. */
struct auth_request auth_request(struct slice user, struct slice password);
/* For masteruser and masterauth, which are absent if they are empty. */
struct auth_request auth_request_configured(struct slice user, struct slice password);

/* ---- to memory ---- */

#define REQUEST_SELECT_SIZE 48

/* Returns the capacity that request_print() needs. */
size_t request_size_max(const struct slice *argv, size_t argc);
/* These return the length, and write no NUL. */
size_t request_print(char *to, const struct slice *argv, size_t argc);
size_t request_print_select(char *to, uint16_t database); /* at most REQUEST_SELECT_SIZE */
void request_append(struct text *to, const struct slice *argv, size_t argc);

/* ---- to a send queue ---- */

void request_put(struct outbuf *out, const struct slice *argv, size_t argc);
void request_put_select(struct outbuf *out, uint16_t database);
/* The parts of a command: the header of an array ('*') or of a bulk string ('$'), and one word. */
void request_put_head(struct outbuf *out, char type, size_t count);
void request_put_word(struct outbuf *out, struct slice word);
