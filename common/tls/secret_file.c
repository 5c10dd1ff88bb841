#include "secret_file.h"
#include <ctype.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static bool hkdf(struct slice text, char *label, void *to, size_t len)
{
    const OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, "SHA256", 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)(uintptr_t)text.data,
                                          text.len),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, label, strlen(label)),
        OSSL_PARAM_construct_end()};
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *ctx = kdf != NULL ? EVP_KDF_CTX_new(kdf) : NULL;
    bool derived = ctx != NULL && EVP_KDF_derive(ctx, to, len, params) == 1;
    EVP_KDF_CTX_free(ctx);
    EVP_KDF_free(kdf);
    ERR_clear_error();
    return derived;
}

static const char *secret_parse(struct slice line, struct secret *secret)
{
    if (slice_equal(line, slice_str("none")))
        return NULL;
    for (size_t i = 0; i < line.len; i++)
        if (line.data[i] <= ' ' || line.data[i] > '~')
            return "a secret must be printable ASCII without spaces";
    if (line.len < SECRET_LENGTH_MIN)
        return "a secret needs at least 32 characters; create one with 'openssl rand -hex 32'";
    if (!hkdf(line, "slotwire cluster secret id", &secret->id, sizeof(secret->id)) ||
        !hkdf(line, "slotwire cluster secret key", secret->key, sizeof(secret->key)))
        return "OpenSSL cannot derive a key";
    secret->id = be64toh(secret->id) | 1; /* never SECRET_NONE */
    return NULL;
}

/* Removes the first line from the text, and returns it without the white space around it. */
static struct slice line_take(struct slice *text)
{
    const uint8_t *from = text->data, *newline = memchr(from, '\n', text->len);
    const uint8_t *to = newline != NULL ? newline + 1 : from + text->len;
    *text = slice_from(to, text->len - (size_t)(to - from));
    while (from < to && isspace(*from))
        from++;
    while (from < to && isspace(to[-1]))
        to--;
    return slice_from(from, (size_t)(to - from));
}

const char *secret_list_parse(struct slice text, struct secret_list *list)
{
    *list = (struct secret_list){0};
    if (text.len > SECRET_FILE_MAX)
        return "the file is larger than 4096 bytes";
    if (text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0) /* a byte order mark */
        text = slice_from(text.data + 3, text.len - 3);
    while (text.len > 0) {
        struct slice line = line_take(&text);
        if (line.len == 0)
            continue;
        if (list->count == SECRETS_MAX)
            return "the file has more than 4 lines";
        const char *fault = secret_parse(line, &list->secrets[list->count++]);
        if (fault != NULL)
            return fault;
    }
    return list->count == 0 ? "the file is empty" : NULL;
}

/* Avoids stdio, whose buffer could not be wiped. */
static const char *file_parse(int fd, struct secret_list *list)
{
    uint8_t text[SECRET_FILE_MAX + 1];
    struct stat file;
    size_t len = 0;
    ssize_t got = 0;
    if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode))
        return "not a regular file";
    while (len < sizeof(text) && (got = read(fd, text + len, sizeof(text) - len)) > 0)
        len += (size_t)got;
    const char *fault = got < 0 ? strerror(errno) : secret_list_parse(slice_from(text, len), list);
    OPENSSL_cleanse(text, len);
    return fault;
}

bool secret_list_load(const char *path, struct secret_list *list, char err[CONFIG_ERROR_SIZE])
{
    *list = (struct secret_list){.count = 1};
    if (path[0] == '\0')
        return true;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* a FIFO must not block */
    const char *fault = fd < 0 ? strerror(errno) : file_parse(fd, list);
    if (fd >= 0)
        close(fd);
    if (fault != NULL)
        snprintf(err, CONFIG_ERROR_SIZE, "cluster-secret-file '%.128s': %s", path, fault);
    return fault == NULL;
}
