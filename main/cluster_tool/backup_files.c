#include "backup_files.h"
#include <errno.h>
#include <limits.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include "config.h"
#include "node_list.h"
#include "tool_terminal.h"

#define UTF8_BOM "\xef\xbb\xbf"
#define MANIFEST_MAX_BYTES ((size_t)8 << 20)

struct backup_file *backup_file_add(struct backup_file **list, const char *directory,
                                    const char *name)
{
    while (*list)
        list = &(*list)->next;
    size_t size = (directory ? strlen(directory) : 0) + strlen(name) + 2;
    if ((*list = calloc(1, sizeof(**list) + size)))
        snprintf((*list)->path, size, "%s%s%s", directory ?: "", directory ? "/" : "", name);
    return *list;
}

void backup_files_free(struct backup_file *list)
{
    for (struct backup_file *next; list; list = next) {
        next = list->next;
        free(list);
    }
}

/* ---- RDB files ---- */

static const char *records_read(FILE *file, struct rdb_load *load, EVP_MD_CTX *hash)
{
    uint8_t buffer[65536];
    struct slice rest = {buffer, 0};
    enum rdb_load_result result = RDB_LOAD_MORE;
    while (result == RDB_LOAD_MORE) {
        memmove(buffer, rest.data, rest.len);
        size_t got = fread(buffer + rest.len, 1, sizeof(buffer) - rest.len, file);
        if (ferror(file))
            return strerror(errno);
        EVP_DigestUpdate(hash, buffer + rest.len, got);
        rest = slice_from(buffer, rest.len + got);
        result = rdb_load_step(load, &rest, got == 0);
    }
    if (result == RDB_LOAD_FAILED)
        return load->error;
    if (load->info.is_partial)
        return NULL; /* a crash can leave further keys, which the standby had not replaced yet */
    return rest.len > 0 || getc(file) != EOF ? "other data follows the RDB data, as in an AOF"
                                             : NULL;
}

static const char *digest_check(struct backup_file *f, EVP_MD_CTX *hash)
{
    uint8_t bytes[BACKUP_DIGEST_SIZE / 2];
    char digest[BACKUP_DIGEST_SIZE];
    EVP_DigestFinal_ex(hash, bytes, NULL);
    for (size_t i = 0; i < sizeof(bytes); i++)
        snprintf(digest + 2 * i, 3, "%02x", bytes[i]);
    if (f->digest[0] && strcmp(f->digest, digest) != 0)
        return "its SHA-256 digest has changed, so the file was damaged or replaced";
    memcpy(f->digest, digest, sizeof(digest));
    return NULL;
}

const char *backup_file_read(struct backup_file *f, struct rdb_commands *c,
                             const struct type_limits *limits)
{
    struct config *defaults = config_new();
    rdb_commands_init(c, defaults, UINT16_MAX);
    config_free(defaults);
    if (limits)
        c->load.options.limits = *limits;
    FILE *file = fopen(f->path, "r");
    if (!file)
        return strerror(errno);
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    const char *cause = hash && EVP_DigestInit_ex(hash, EVP_sha256(), NULL)
                            ? records_read(file, &c->load, hash)
                            : strerror(ENOMEM);
    if (!cause)
        cause = digest_check(f, hash);
    EVP_MD_CTX_free(hash);
    fclose(file);
    return cause;
}

/* ---- the manifest ---- */

static void ranges_print(struct text *manifest, const struct hash_slot_set *slots)
{
    for (unsigned first = 0, last; hash_slot_set_next_range(slots, &first, &last); first = last + 1)
        text_printf(manifest, " %u-%u", first, last);
    text_printf(manifest, "\n");
}

void backup_manifest_print(struct text *manifest, const struct backup_file *f)
{
    text_printf(manifest, "%s %s", f->digest, strrchr(f->path, '/') + 1);
    ranges_print(manifest, &f->slots);
}

void backup_manifest_print_omitted(struct text *manifest, const struct hash_slot_set *slots)
{
    text_printf(manifest, BACKUP_MANIFEST_OMITTED);
    ranges_print(manifest, slots);
}

/* Returns the next line that is neither blank nor a comment, or NULL. A transfer or an editor may
 * have changed the line ends and the white space around them. */
static char *line_next(char **text)
{
    for (char *line; (line = strsep(text, "\r\n"));) {
        line += strspn(line, " \t");
        for (size_t len = strlen(line); len > 0 && strchr(" \t", line[len - 1]);)
            line[--len] = '\0';
        if (line[0] != '#' && line[0] != '\0')
            return line;
    }
    return NULL;
}

const char *backup_manifest_parse(char *text, const char *directory, struct backup_file **list)
{
    bool covered[SLOTS] = {0};
    if ((uint8_t)text[0] >= 0xfe)
        return "it has been converted to UTF-16. Convert it back to UTF-8";
    if (strncmp(text, UTF8_BOM, strlen(UTF8_BOM)) == 0)
        text += strlen(UTF8_BOM);
    if (strcmp(line_next(&text) ?: "", BACKUP_MANIFEST_HEAD) != 0)
        return "unknown format or version";
    for (char *line; (line = line_next(&text));) {
        const char *digest = strsep(&line, " ");
        struct backup_file *f = NULL;
        if (strcmp(digest, BACKUP_MANIFEST_OMITTED) != 0) {
            const char *name = strsep(&line, " ");
            if (!line || strlen(digest) != BACKUP_DIGEST_SIZE - 1 || strchr(name, '/'))
                return "a line lacks a digest, a file name or slots";
            if (!(f = backup_file_add(list, directory, name)))
                return strerror(ENOMEM);
            f->listed = true;
            memcpy(f->digest, digest, BACKUP_DIGEST_SIZE);
        }
        for (unsigned first, last; line;) {
            if (!slot_range_parse(strsep(&line, " "), &first, &last) ||
                memchr(covered + first, 1, last - first + 1))
                return "a slot range is invalid or listed twice";
            memset(covered + first, true, last - first + 1);
            if (f)
                hash_slot_set_add(&f->slots, first, last);
        }
    }
    return memchr(covered, 0, SLOTS) ? "it does not cover all slots" : NULL;
}

const char *backup_manifest_read(const char *directory, struct backup_file **list)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/" BACKUP_MANIFEST, directory);
    FILE *file = fopen(path, "r");
    if (!file)
        return errno == ENOENT ? "it is missing, so this is not a complete backup. To restore "
                                 "other RDB files, name each file"
                               : strerror(errno);
    char *text = malloc(MANIFEST_MAX_BYTES + 1);
    if (text)
        text[fread(text, 1, MANIFEST_MAX_BYTES, file)] = '\0';
    for (const char *at = text ?: ""; (at = strstr(at, BACKUP_MANIFEST_WARNING));) {
        at += strlen(BACKUP_MANIFEST_WARNING);
        tool_print("Warning from the backup: %.*s", (int)strcspn(at, "\r\n"), at);
    }
    const char *cause =
        !text || ferror(file) ? strerror(errno) : backup_manifest_parse(text, directory, list);
    free(text);
    fclose(file);
    return cause;
}
