#include "tool_client.h"
#include <errno.h>
#include <netdb.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "release.h"
#include "request.h"
#include "tool_terminal.h"

/* ---- transport ---- */

static const char *tls_reason(void)
{
    unsigned long code = ERR_peek_error();
    if (ERR_SYSTEM_ERROR(code))
        return strerror(ERR_GET_REASON(code));
    const char *reason = ERR_reason_error_string(code);
    return reason ? reason : "Connection closed";
}

SSL_CTX *client_tls_new(const struct tool_options *o)
{
    SSL_CTX *tls = SSL_CTX_new(TLS_client_method());
    const char *key = o->key ? o->key : o->cert, *failed = NULL;
    if (!tls || !(o->cacert ? SSL_CTX_load_verify_file(tls, o->cacert)
                            : SSL_CTX_set_default_verify_paths(tls)))
        failed = o->cacert ? o->cacert : "the system's CAs";
    else if (o->cert && SSL_CTX_use_certificate_chain_file(tls, o->cert) != 1)
        failed = o->cert;
    else if (o->cert && SSL_CTX_use_PrivateKey_file(tls, key, SSL_FILETYPE_PEM) != 1)
        failed = key;
    if (failed) {
        tool_error("Cannot load %s: %s", failed, tls_reason());
        SSL_CTX_free(tls);
        return NULL;
    }
    SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, NULL);
    return tls;
}

/* Records the error and returns false. */
static bool failed(struct tool_client *c, const char *what, const char *cause)
{
    snprintf(c->error, sizeof(c->error), "%s %s: %.400s", what, c->name, cause);
    return false;
}

/* Returns false, with errno set, after the timeout. */
static bool await(struct tool_client *c, short events, unsigned limit_ms)
{
    struct pollfd wanted = {.fd = c->fd, .events = events};
    int ready;
    do
        ready = poll(&wanted, 1, (int)limit_ms);
    while (ready < 0 && errno == EINTR);
    if (ready == 0)
        errno = ETIMEDOUT;
    c->unreachable = ready == 0;
    return ready > 0;
}

/* Called after I/O has returned a result below 1. Waits until it can be repeated and returns NULL,
 * or returns the cause of its failure. */
static const char *io_wait(struct tool_client *c, int result, short events)
{
    if (c->ssl) {
        int error = SSL_get_error(c->ssl, result);
        if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE)
            return tls_reason();
        events = error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
    } else if (result == 0 || errno != EAGAIN) {
        return result == 0 ? "Connection closed" : strerror(errno);
    }
    return await(c, events, c->options->timeout_s * 1000) ? NULL : strerror(errno);
}

/* Closes the socket and returns the error. */
static int socket_abandon(struct tool_client *c, int error)
{
    close(c->fd);
    c->fd = -1;
    return error;
}

/* This function and the next return 0 or an errno value. */
static int socket_start(struct tool_client *c, const struct addrinfo *to)
{
    c->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0)
        return errno;
    if (connect(c->fd, to->ai_addr, to->ai_addrlen) != 0 && errno != EINPROGRESS)
        return socket_abandon(c, errno);
    return 0;
}

static int socket_finish(struct tool_client *c, unsigned limit_ms)
{
    int error = 0;
    socklen_t size = sizeof(error);
    if (!await(c, POLLOUT, limit_ms) || getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = errno;
    return error != 0 ? socket_abandon(c, error) : 0;
}

/* Returns the result of getaddrinfo(). */
static int address_resolve(const struct tool_client *c, struct addrinfo **found)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    char port[16];
    snprintf(port, sizeof(port), "%u", c->port);
    return getaddrinfo(c->host, port, &hints, found);
}

static bool tcp_open(struct tool_client *c)
{
    int error;
    if (c->connect_by_ms) {
        uint64_t now_ms = tool_now_ms();
        error =
            socket_finish(c, c->connect_by_ms > now_ms ? (unsigned)(c->connect_by_ms - now_ms) : 0);
        c->connect_by_ms = 0;
    } else {
        struct addrinfo *found;
        if ((error = address_resolve(c, &found)) != 0)
            return failed(c, "Cannot resolve", gai_strerror(error));
        for (const struct addrinfo *to = found; to && c->fd < 0; to = to->ai_next)
            if ((error = socket_start(c, to)) == 0)
                error = socket_finish(c, c->options->timeout_s * 1000);
        freeaddrinfo(found);
    }
    c->unreachable = c->fd < 0;
    return c->fd >= 0 || failed(c, "Cannot connect to", strerror(error));
}

static bool tls_name_set(struct tool_client *c)
{
    const char *name = c->certificate_name[0] ? c->certificate_name : c->host;
    if (c->options->sni)
        name = c->options->sni;
    ASN1_OCTET_STRING *address = a2i_IPADDRESS(name);
    bool is_address = address != NULL;
    ASN1_OCTET_STRING_free(address);
    if (!is_address && !SSL_set_tlsext_host_name(c->ssl, name))
        return false;
    if (c->options->any_name)
        return true;
    return is_address ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(c->ssl), name)
                      : X509_VERIFY_PARAM_set1_host(SSL_get0_param(c->ssl), name, 0);
}

static bool tls_open(struct tool_client *c)
{
    const char *cause = NULL;
    int result;
    c->ssl = SSL_new(c->tls);
    if (!c->ssl || !SSL_set_fd(c->ssl, c->fd) || !tls_name_set(c))
        return failed(c, "Cannot set up TLS for", tls_reason());
    ERR_clear_error();
    while (!cause && (result = SSL_connect(c->ssl)) != 1)
        cause = io_wait(c, result, POLLIN);
    long verdict = SSL_get_verify_result(c->ssl);
    if (verdict == X509_V_ERR_HOSTNAME_MISMATCH || verdict == X509_V_ERR_IP_ADDRESS_MISMATCH)
        cause = "The certificate is for another name; see --sni and --any-name";
    else if (verdict != X509_V_OK)
        cause = X509_verify_cert_error_string(verdict);
    return !cause || failed(c, "TLS handshake failed with", cause);
}

static bool bytes_send(struct tool_client *c, const char *data, int len)
{
    while (len > 0) {
        int sent = c->ssl ? SSL_write(c->ssl, data, len) : (int)write(c->fd, data, (size_t)len);
        const char *cause = sent > 0 ? NULL : io_wait(c, sent, POLLOUT);
        if (cause)
            return failed(c, "Cannot send to", cause);
        if (sent > 0) {
            data += sent;
            len -= sent;
        }
    }
    return true;
}

size_t client_read(struct tool_client *c, char *buffer, int size)
{
    for (;;) {
        int got = c->ssl ? SSL_read(c->ssl, buffer, size) : (int)read(c->fd, buffer, (size_t)size);
        if (got > 0)
            return (size_t)got;
        const char *cause = io_wait(c, got, POLLIN);
        if (cause)
            return failed(c, "No reply from", cause);
    }
}

static bool reply_receive(struct tool_client *c)
{
    char buffer[16384];
    void *reply = NULL;
    while (redisReaderGetReply(c->reader, &reply) == REDIS_OK && !reply) {
        size_t got = client_read(c, buffer, sizeof(buffer));
        if (got == 0)
            return false;
        (void)redisReaderFeed(c->reader, buffer, got); /* the reader keeps an error */
    }
    c->reply = reply;
    return reply || failed(c, "Invalid reply from", c->reader->errstr);
}

/* ---- commands ---- */

void client_close(struct tool_client *c)
{
    if (!c->reader)
        return;
    freeReplyObject(c->reply);
    redisReaderFree(c->reader);
    SSL_free(c->ssl);
    if (c->fd >= 0)
        close(c->fd);
    c->reply = NULL;
    c->reader = NULL;
    c->ssl = NULL;
    c->connect_by_ms = 0;
}

/* Sends a command and receives its reply. */
static bool exchange(struct tool_client *c, const struct slice *argv, size_t argc)
{
    freeReplyObject(c->reply);
    c->reply = NULL;
    char *encoded = argv ? malloc(request_size_max(argv, argc)) : NULL;
    if (!encoded)
        return failed(c, "Cannot send to", strerror(ENOMEM));
    ERR_clear_error();
    bool ok = bytes_send(c, encoded, (int)request_print(encoded, argv, argc)) && reply_receive(c);
    free(encoded);
    return ok;
}

static bool exchange_words(struct tool_client *c, const char *command)
{
    struct slice *words = calloc(strlen(command) + 1, sizeof(*words));
    size_t count = 0;
    for (const char *at = command; words; at++) {
        words[count] = slice_from(at, strcspn(at, " "));
        at += words[count++].len;
        if (*at == '\0')
            break;
    }
    bool ok = exchange(c, words, count);
    free(words);
    return ok;
}

static bool authenticate(struct tool_client *c)
{
    const char *user = c->options->user, *password = c->options->password;
    struct slice absent = {NULL, 0}, secret = slice_str(password ? password : "");
    /* A user without a password is authenticated too: it may be nopass. */
    struct auth_request auth =
        user ? auth_request(slice_str(user), secret) : auth_request_configured(absent, secret);
    if (auth.argc == 0)
        return true;
    if (!exchange(c, auth.argv, auth.argc))
        return false;
    return c->reply->type != REDIS_REPLY_ERROR ||
           failed(c, "Cannot authenticate to", c->reply->str);
}

/* Returns true immediately if the client is connected. */
static bool client_open(struct tool_client *c)
{
    if (c->reader && !c->connect_by_ms)
        return true;
    if (!c->reader) {
        c->fd = -1;
        c->reader = redisReaderCreate();
    }
    if (!c->reader)
        return failed(c, "Cannot connect to", strerror(ENOMEM));
    return tcp_open(c) && (!c->tls || tls_open(c)) && authenticate(c);
}

bool client_send(struct tool_client *c, struct slice bytes)
{
    return client_open(c) && bytes_send(c, (const char *)bytes.data, (int)bytes.len);
}

bool client_receive(struct tool_client *c)
{
    freeReplyObject(c->reply);
    c->reply = NULL;
    return reply_receive(c) &&
           (c->reply->type != REDIS_REPLY_ERROR || failed(c, "A command failed on", c->reply->str));
}

void client_connect_start(struct tool_client *c)
{
    struct addrinfo *found;
    if (c->reader || address_resolve(c, &found) != 0)
        return;
    c->fd = -1;
    c->reader = redisReaderCreate();
    if (c->reader && socket_start(c, found) == 0)
        c->connect_by_ms = tool_now_ms() + c->options->timeout_s * UINT64_C(1000);
    else
        client_close(c); /* the next call tries again, and reports the error */
    freeaddrinfo(found);
}

void client_address_set(struct tool_client *c, const char *host, unsigned port)
{
    bool is_ip6 = strchr(host, ':') != NULL;
    snprintf(c->host, sizeof(c->host), "%s", host);
    snprintf(c->name, sizeof(c->name), is_ip6 ? "[%s]:%u" : "%s:%u", host, port);
    c->port = port;
}

void client_peer_ip(const struct tool_client *c, char ip[NODE_HOST_SIZE])
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof(peer);
    if (!c->reader || getpeername(c->fd, (struct sockaddr *)&peer, &size) != 0 ||
        getnameinfo((struct sockaddr *)&peer, size, ip, NODE_HOST_SIZE, NULL, 0, NI_NUMERICHOST))
        memcpy(ip, c->host, NODE_HOST_SIZE);
}

const redisReply *client_call(struct tool_client *c, int type, const char *command)
{
    c->refused = c->unreachable = false;
    if (!client_open(c) || !exchange_words(c, command)) {
        client_close(c);
        return NULL;
    }
    if (c->reply->type == type)
        return c->reply;
    c->refused = c->reply->type == REDIS_REPLY_ERROR;
    const char *cause = c->refused ? c->reply->str : "Unexpected type of reply";
    size_t shown = strcspn(command, " ");
    if (command[shown])
        shown += 1 + strcspn(command + shown + 1, " ");
    snprintf(c->error, sizeof(c->error), "%.*s failed on %s: %.400s%s", (int)shown, command,
             c->name, cause,
             strncmp(cause, "NOAUTH", 6) == 0 ? " Use --askpass or --pass-file." : "");
    return NULL;
}

const redisReply *client_info(struct tool_client *c)
{
    const redisReply *info = client_call(c, REDIS_REPLY_STRING, "INFO");
    if (!info || !release_is_too_old(slice_from(info->str, info->len)))
        return info;
    snprintf(c->error, sizeof(c->error), "%s " RELEASE_TOO_OLD, c->name);
    c->refused = true;
    return nullptr;
}

bool client_rehearsal_begin(struct tool_client *c)
{
    client_close(c);
    /* The wrong number of arguments makes the transaction fail. */
    return client_call(c, REDIS_REPLY_STATUS, "MULTI") &&
           !client_call(c, REDIS_REPLY_STATUS, "ECHO") && c->refused;
}

bool client_may_run(struct tool_client *c, const char *command)
{
    char question[512];
    bool refused = client_rehearsal_begin(c) && !client_call(c, REDIS_REPLY_STATUS, command) &&
                   (strstr(c->error, ": NOPERM") || strstr(c->error, "unknown command"));
    client_close(c);
    if (refused || c->unreachable)
        return !refused;
    /* Some commands are not allowed in a transaction. */
    snprintf(question, sizeof(question), "ACL DRYRUN %s %s", c->options->user ?: "default",
             command);
    const redisReply *denial = client_call(c, REDIS_REPLY_STRING, question);
    bool allowed = !denial || failed(c, "Permission denied on", denial->str);
    client_close(c);
    return allowed;
}

const redisReply *reply_field(const redisReply *map, const char *name, int type)
{
    for (size_t i = 0; map && map->type == REDIS_REPLY_ARRAY && i + 1 < map->elements; i += 2)
        if (map->element[i]->str && strcmp(map->element[i]->str, name) == 0)
            return map->element[i + 1]->type == type ? map->element[i + 1] : NULL;
    return NULL;
}

const char *reply_text(const redisReply *map, const char *name)
{
    const redisReply *value = reply_field(map, name, REDIS_REPLY_STRING);
    return value ? value->str : "";
}

long long reply_number(const redisReply *map, const char *name)
{
    const redisReply *value = reply_field(map, name, REDIS_REPLY_INTEGER);
    return value ? value->integer : -1;
}
