/* The files of a cluster backup: RDB files, and a manifest that assigns each slot to one of them.
 * After its first line, the manifest has "SHA-256 NAME RANGE..." for each file, and comments. A
 * backup of some slots lists the others as "omitted RANGE...". */
#pragma once
#include "rdb_commands.h"
#include "text.h"

#define BACKUP_MANIFEST "manifest"
#define BACKUP_MANIFEST_HEAD "slotwire-backup 1"
#define BACKUP_MANIFEST_WARNING "# Warning: "
#define BACKUP_MANIFEST_OMITTED "omitted"
#define BACKUP_DIGEST_SIZE 65

struct backup_file {
    struct backup_file *next;
    struct hash_slot_set slots;      /* its keys in other slots do not belong to the backup */
    char digest[BACKUP_DIGEST_SIZE]; /* empty while unknown */
    bool listed;                     /* in a manifest */
    char path[];
};

/* Appends a file without slots to a list. directory may be NULL. Returns NULL if out of memory. */
struct backup_file *backup_file_add(struct backup_file **list, const char *directory,
                                    const char *name);
void backup_files_free(struct backup_file *list);
/* Passes the file through the converter, whose callbacks are set, and records or verifies its
 * digest. Values get the encodings for these limits, or for the defaults if that is NULL. Returns
 * NULL, or the cause of a failure. The caller frees c->load in either case. */
const char *backup_file_read(struct backup_file *f, struct rdb_commands *c,
                             const struct type_limits *limits);

void backup_manifest_print(struct text *manifest, const struct backup_file *f);
void backup_manifest_print_omitted(struct text *manifest, const struct hash_slot_set *slots);
/* Appends the files to a list, and overwrites the text. Returns NULL, or the cause of a failure. */
const char *backup_manifest_parse(char *text, const char *directory, struct backup_file **list);
/* The same for the manifest in a directory. It also prints the warnings in it. */
const char *backup_manifest_read(const char *directory, struct backup_file **list);
