#include "aof_manifest.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "file_line.h"
#include "numbers.h"
#include "reserve.h"

#define LINE_SIZE 1024
#define DETACHED "# detached "

void aof_manifest_free(struct aof_manifest *m)
{
    free(m->files);
    *m = (struct aof_manifest){0};
}

uint64_t aof_manifest_seq(const struct aof_manifest *m, enum aof_type type)
{
    uint64_t seq = 0;
    for (size_t i = 0; i < m->count; i++) {
        if (m->files[i].type == type && m->files[i].seq > seq)
            seq = m->files[i].seq;
    }
    return seq;
}

bool aof_manifest_add(struct aof_manifest *m, const struct aof_file *file)
{
    if (m->count == AOF_FILES_MAX)
        return false;
    /* With appendfsync always, a failure here would end the node like a failing disk. */
    struct aof_file *files = must_realloc(m->files, (m->count + 1) * sizeof(*files));
    m->files = files;
    size_t at = file->type == AOF_BASE ? 0 : m->count;
    memmove(&files[at + 1], &files[at], (m->count - at) * sizeof(*files));
    files[at] = *file;
    m->count++;
    return true;
}

/* False: the value makes no sense. */
static bool pair_take(struct aof_file *file, const char *name, const char *value)
{
    int64_t seq;
    if (strcmp(name, "file") == 0)
        return snprintf(file->name, sizeof(file->name), "%s", value) < (int)sizeof(file->name) &&
               strpbrk(value, "/\"'\\") == NULL;
    if (strcmp(name, "type") == 0) {
        file->type = (enum aof_type)value[0];
        return strlen(value) == 1 && strchr("bih", value[0]) != NULL;
    }
    if (strcmp(name, "seq") != 0)
        return true; /* of a newer version, as "startoffset" of Redis 8 */
    if (!parse_i64(slice_str(value), &seq) || seq <= 0)
        return false;
    file->seq = (uint64_t)seq;
    return true;
}

/* Pairs of a name and a value, "file NAME seq N type T" among them. */
static bool line_parse(char *line, struct aof_file *file)
{
    char *rest = NULL, *value;
    *file = (struct aof_file){0};
    for (char *name = strtok_r(line, " ", &rest); name; name = strtok_r(NULL, " ", &rest)) {
        value = strtok_r(NULL, " ", &rest);
        if (!value || !pair_take(file, name, value))
            return false;
    }
    return file->name[0] != '\0' && file->seq > 0 && file->type != 0;
}

static const char *line_take(struct aof_manifest *m, const struct aof_file *file)
{
    if (file->type == AOF_BASE && aof_manifest_seq(m, AOF_BASE) > 0)
        return "more than one base file";
    if (file->type == AOF_INCR && file->seq <= aof_manifest_seq(m, AOF_INCR))
        return "the incremental files are out of order";
    return aof_manifest_add(m, file) ? NULL : "too many files";
}

bool aof_manifest_parse(struct aof_manifest *m, struct slice text, char error[AOF_ERROR_SIZE])
{
    const char *why = text.len == 0 ? "the manifest is empty" : NULL;
    unsigned number = 0;
    *m = (struct aof_manifest){0};
    while (text.len > 0 && !why) {
        char line[LINE_SIZE];
        struct aof_file file;
        struct slice taken = file_line_take(&text);
        bool truncated = taken.data + taken.len == text.data;
        number++;
        if (truncated || taken.len >= sizeof(line) || memchr(taken.data, '\0', taken.len)) {
            why = "invalid manifest line";
            break;
        }
        memcpy(line, taken.data, taken.len);
        line[taken.len] = '\0';
        if (strncmp(line, DETACHED, strlen(DETACHED)) == 0)
            m->detached = strtoull(line + strlen(DETACHED), NULL, 16);
        if (line[0] == '#')
            continue;
        if (!line_parse(line, &file))
            why = "invalid manifest line";
        else if (file.type != AOF_HISTORY)
            why = line_take(m, &file);
    }
    if (!why)
        return true;
    snprintf(error, AOF_ERROR_SIZE, "line %u: %s", number, why);
    aof_manifest_free(m);
    return false;
}

char *aof_manifest_print(const struct aof_manifest *m, size_t *len)
{
    char *text = NULL;
    FILE *out = open_memstream(&text, len);
    if (!out)
        return NULL;
    bool whole = !aof_manifest_is_detached(m) ||
                 fprintf(out, DETACHED "%016llx\n", (unsigned long long)m->detached) > 0;
    for (size_t i = 0; i < m->count; i++)
        whole &= fprintf(out, "file %s seq %llu type %c\n", m->files[i].name,
                         (unsigned long long)m->files[i].seq, (char)m->files[i].type) > 0;
    if (fclose(out) == 0 && whole)
        return text;
    free(text);
    return NULL;
}
