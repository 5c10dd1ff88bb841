/* A synchronous client of one node, over the kernel's TCP. hiredis encodes the commands and parses
 * the replies. The transport is here, because hiredis has TLS only from version 1.0 on. */
#pragma once
#include <hiredis/hiredis.h>
#include <openssl/types.h>
#include "tool_options.h"

#define CLIENT_NAME_SIZE (NODE_HOST_SIZE + 16)
#define CLIENT_ERROR_SIZE 1024

struct tool_client {
    const struct tool_options *options;
    SSL_CTX *tls; /* NULL without TLS */
    char host[NODE_HOST_SIZE], certificate_name[NODE_HOST_SIZE];
    unsigned port;
    char name[CLIENT_NAME_SIZE];   /* HOST:PORT, for messages */
    char error[CLIENT_ERROR_SIZE]; /* why the last call failed, with the node's name */
    bool refused;                  /* that failure was an error reply */
    bool unreachable;              /* it was a failure to connect, or a timeout */

    redisReader *reader; /* NULL while disconnected */
    int fd;
    uint64_t connect_by_ms; /* not 0 between client_connect_start() and the next call */
    SSL *ssl;
    redisReply *reply;
};

/* Returns NULL after printing an error. */
SSL_CTX *client_tls_new(const struct tool_options *options);

/* Sets the address. The first call connects and authenticates, and so does the next one after a
 * connection has failed. */
void client_address_set(struct tool_client *c, const char *host, unsigned port);
/* Starts to connect to a numeric address, so that several clients can wait concurrently. The next
 * call fails unless the connection is established within the timeout from now. */
void client_connect_start(struct tool_client *c);
/* Sends a command, whose words are separated by single spaces. Returns the reply, which is valid
 * until the next call, or NULL unless it has the given REDIS_REPLY_ type. */
const redisReply *client_call(struct tool_client *c, int type, const char *command);
/* Calls INFO in that way. A node of a release that the tool does not support counts as refusing. */
const redisReply *client_info(struct tool_client *c);
/* For pipelines: send encoded commands, and receive one reply, which must not be an error. After a
 * failure other than an error reply, which is in c->reply, only client_close() may follow. */
bool client_send(struct tool_client *c, struct slice bytes);
bool client_receive(struct tool_client *c);
/* Reconnects and opens a transaction that has already failed. Until client_close(), the node checks
 * each command, but neither stores nor executes it. Returns false if MULTI is unavailable. */
bool client_rehearsal_begin(struct tool_client *c);
/* Returns false, with the error set, if the node reveals that the command is disabled or forbidden
 * for this user. It does not execute the command, and closes the connection. */
bool client_may_run(struct tool_client *c, const char *command);
/* Reads bytes without parsing them. Returns their number, or 0 after a failure. */
size_t client_read(struct tool_client *c, char *buffer, int size);
/* Writes the numeric address of the connected node, or else its host. */
void client_peer_ip(const struct tool_client *c, char ip[NODE_HOST_SIZE]);
void client_close(struct tool_client *c);

/* Look up a field in an array of names and values. They return NULL, "" or -1 if it is missing. */
const redisReply *reply_field(const redisReply *map, const char *name, int type);
const char *reply_text(const redisReply *map, const char *name);
long long reply_number(const redisReply *map, const char *name);
