/* Reads cluster-secret-file, and derives a key from each secret. Any thread.
 *
 * A line is a secret of printable ASCII without spaces, or "none", which stands for links without a
 * secret. Outgoing links use the first line, and incoming links may use any. Empty lines, and white
 * space around a line, are ignored. There are no comments, because a secret may start with '#'. */
#pragma once
#include "config.h"

#define SECRETS_MAX 4
#define SECRET_LENGTH_MIN 32
#define SECRET_FILE_MAX 4096
#define SECRET_KEY_BYTES 32
#define SECRET_NONE 0 /* the ID of "none" */

/* Both fields come from HKDF-SHA256 (RFC 5869). The ID is sent in clear text. */
struct secret {
    uint64_t id;
    uint8_t key[SECRET_KEY_BYTES];
};

struct secret_list {
    unsigned count; /* at least 1 */
    struct secret secrets[SECRETS_MAX];
};

/* Returns NULL, or the cause of the failure, which never quotes the text. */
const char *secret_list_parse(struct slice text, struct secret_list *list);
/* An empty path gives the list "none". Returns false on error. The caller wipes the list. */
bool secret_list_load(const char *path, struct secret_list *list, char err[CONFIG_ERROR_SIZE]);
