#include "incarnation.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "config.h"
#include "dir_restore.h"
#include "dir_sync.h"
#include "log.h"
#include "rng.h"

static void aof_subject(char subject[INCARNATION_SUBJECT_SIZE], const char *node_id)
{
    snprintf(subject, INCARNATION_SUBJECT_SIZE, "%.40s aof", node_id);
}

static void rdb_subject(char subject[INCARNATION_SUBJECT_SIZE], const char *node_id,
                        const char *replid, uint64_t offset)
{
    snprintf(subject, INCARNATION_SUBJECT_SIZE, "%.40s rdb %.40s %" PRIu64, node_id, replid,
             offset);
}

/* The path is absolute, because CONFIG SET can change the working directory. */
static void path_make(char path[PATH_MAX], const char *dir, const char *name, const char *suffix)
{
    int len = snprintf(path, PATH_MAX, "%s/%s%s", name[0] == '/' ? "" : dir, name, suffix);
    if (len < 0 || len >= PATH_MAX)
        path[0] = '\0';
}

/* Updates the path, because a proof that is left in a renamed directory would become false. */
static void proof_follow(struct incarnation_proof *proof)
{
    char copy[PATH_MAX], current[PATH_MAX];
    const char *home_dir = dirname(strcpy(copy, proof->home)), *name = strrchr(proof->home, '/');
    if (name && proof->dir_fd >= 0 && dir_locate(home_dir, proof->dir_fd, current)) {
        path_make(proof->path, current, name + 1, "");
        return;
    }
    if (proof->dir_fd >= 0)
        close(proof->dir_fd);
    proof->dir_fd = dir_open(AT_FDCWD, home_dir);
    strcpy(proof->path, proof->home);
}

static void proof_init(struct incarnation_proof *proof, const char *dir, const char *name)
{
    path_make(proof->home, dir, name, INCARNATION_FILE_SUFFIX);
    proof->dir_fd = -1;
    proof_follow(proof);
    proof->may_exist = stat(proof->path, &proof->written) == 0;
}

/* The path can lead to other files than this node's, if its directory was replaced. Some file
 * systems renumber the inodes of closed files, so the size and the time identify the proof too. */
static bool proof_is_foreign(const struct incarnation_proof *proof)
{
    struct stat found;
    const struct stat *written = &proof->written;
    if (written->st_ino == 0 || stat(proof->path, &found) != 0 ||
        stat_is_same_file(&found, written))
        return false;
    return found.st_size != written->st_size || found.st_mtim.tv_sec != written->st_mtim.tv_sec ||
           found.st_mtim.tv_nsec != written->st_mtim.tv_nsec;
}

static bool proof_remove(struct incarnation_proof *proof)
{
    if (proof->may_exist)
        proof_follow(proof);
    if (proof->may_exist && !proof_is_foreign(proof) && !incarnation_file_remove(proof->path)) {
        if (!proof->removal_failed)
            log_warning("Cannot remove %s: %s", proof->path, strerror(errno));
        proof->removal_failed = true;
        return false;
    }
    proof->may_exist = proof->removal_failed = false;
    return true;
}

static bool proof_write(struct incarnation *inc, struct incarnation_proof *proof,
                        const char *subject)
{
    proof->may_exist = true;
    proof_follow(proof);
    bool written = incarnation_file_write(proof->path, inc->value, subject);
    if (!written && !inc->write_failed)
        log_warning("Cannot write %s: %s. A restart will remove this node from the in-sync set",
                    proof->path, strerror(errno));
    inc->write_failed = !written;
    if (stat(proof->path, &proof->written) != 0)
        proof->written.st_ino = 0;
    return written;
}

static void position_begin(struct incarnation *inc, uint64_t position)
{
    /* The position file is next to the proof of the RDB file. */
    proof_follow(&inc->rdb);
    int stem = (int)strlen(inc->rdb.path) - (int)strlen(INCARNATION_FILE_SUFFIX);
    if (stem > 0)
        snprintf(inc->position_path, PATH_MAX, "%.*s" POSITION_FILE_SUFFIX, stem, inc->rdb.path);
    if (inc->position_fd >= 0 &&
        path_check(AT_FDCWD, inc->position_path, inc->position_fd) == PATH_MISSING) {
        if (inc->former_position_fd >= 0)
            close(inc->former_position_fd);
        inc->former_position_fd = inc->position_fd;
        inc->position_fd = -1;
    }
    if (!position_file_write(inc->position_path, &inc->position_fd, inc->value, position) &&
        !inc->write_failed)
        log_warning("Cannot write %s: %s. A restart may not detect an AOF that is too old",
                    inc->position_path, strerror(errno));
}

/* Returns true if the AOF was longer under this incarnation. */
static bool aof_is_older(const struct incarnation *inc, uint64_t value, uint64_t loaded,
                         bool *touched)
{
    if (loaded == 0 || position_file_read(inc->position_path, value, touched) <= loaded)
        return false;
    log_warning("The AOF has gone back in time: it is shorter than %s records", inc->position_path);
    return true;
}

/* Returns true if this start will create an empty AOF, or replace the AOF with a backup. */
static bool aof_is_replaced(const struct config *config, const char *aof_name)
{
    char manifest[PATH_MAX + 16], backup[PATH_MAX];
    snprintf(manifest, sizeof(manifest), "%s.manifest", aof_name);
    snprintf(backup, sizeof(backup), "%s.restore", config->db_filename);
    return access(manifest, F_OK) != 0 || access(backup, F_OK) == 0;
}

void incarnation_init(struct incarnation *inc, const struct config *config)
{
    char aof_name[PATH_MAX];
    memset(inc, 0, sizeof(*inc));
    snprintf(aof_name, sizeof(aof_name), "%s/%s", config->appenddirname, config->appendfilename);
    snprintf(inc->appenddirname, sizeof(inc->appenddirname), "%s", config->appenddirname);
    proof_init(&inc->aof, config->dir, aof_name);
    proof_init(&inc->rdb, config->dir, config->cluster_config_file);
    path_make(inc->position_path, config->dir, config->cluster_config_file, POSITION_FILE_SUFFIX);
    inc->position_fd = inc->former_position_fd = -1;
    if (inc->aof.may_exist && aof_is_replaced(config, aof_name) && !proof_remove(&inc->aof))
        inc->dir_changed = true;
}

bool incarnation_resume(struct incarnation *inc, const struct incarnation_data *data)
{
    char subject[INCARNATION_SUBJECT_SIZE];
    uint64_t value = 0;
    bool touched = false;
    proof_follow(&inc->aof); /* the start may have created its directory */
    if (data->aof && !inc->dir_changed) {
        aof_subject(subject, data->node_id);
        value = incarnation_file_read(inc->aof.path, subject, &touched);
        if (value != 0 && aof_is_older(inc, value, data->aof_loaded_position, &touched))
            value = 0;
    } else if (!data->aof && data->offset >= 0) {
        rdb_subject(subject, data->node_id, data->replid, (uint64_t)data->offset);
        value = incarnation_file_read(inc->rdb.path, subject, &touched);
    }
    bool stays_true = value != 0 && data->aof && data->aof_always;
    if (!(stays_true ? proof_remove(&inc->rdb) : incarnation_proofs_remove(inc)))
        return false;
    inc->value = value;
    inc->loaded_position = value != 0 && data->aof ? data->aof_loaded_position : 0;
    inc->graceful = data->offset >= 0;
    inc->loaded_offset = inc->graceful ? (uint64_t)data->offset : data->aof_offset;
    inc->touched = value != 0 && touched;
    inc->aof_proven = stays_true;
    if (stays_true)
        position_begin(inc, data->aof_position);
    return value != 0;
}

bool incarnation_proofs_remove(struct incarnation *inc)
{
    inc->aof_proven = false;
    inc->sync_goal = 0;
    bool aof_removed = proof_remove(&inc->aof);
    return proof_remove(&inc->rdb) && aof_removed;
}

bool incarnation_end(struct incarnation *inc)
{
    inc->value = inc->loaded_position = 0;
    inc->touched = false;
    return incarnation_proofs_remove(inc);
}

/* 63 bits, so that the number is also a valid RESP integer. */
void incarnation_begin(struct incarnation *inc)
{
    (void)incarnation_end(inc);
    while (inc->value == 0) {
        random_secret(&inc->value, sizeof(inc->value));
        inc->value >>= 1;
    }
}

/* An AOF whose directory was renamed returns to appenddirname when it opens a directory again, as
 * after BGREWRITEAOF. Removes a proof that has stayed behind, and places the next beside the AOF.
 * Returns false if that fails, or if the AOF is in neither place: no proof may be written then. */
static bool aof_directory_follow(struct incarnation *inc, const struct data_files *files)
{
    struct incarnation_proof *proof = &inc->aof;
    uint64_t directory = files->aof_directory;
    if (directory == DIR_IDENTITY_UNKNOWN || (inc->aof_proven && directory == inc->aof_directory))
        return true;
    if (dir_identity(proof->dir_fd) != directory) {
        if (!incarnation_proofs_remove(inc))
            return false;
        if (proof->dir_fd >= 0)
            close(proof->dir_fd);
        /* Relative, because dir itself may have been renamed. */
        proof->dir_fd = dir_open(AT_FDCWD, inc->appenddirname);
        if (dir_identity(proof->dir_fd) != directory)
            return false;
    }
    inc->aof_directory = directory;
    return true;
}

void incarnation_aof_follow(struct incarnation *inc, const char *node_id, bool wanted,
                            const struct data_files *files)
{
    char subject[INCARNATION_SUBJECT_SIZE];
    /* The proof is lost with the AOF, which may have been restored since the last call. */
    bool was_lost = files->aof_losses != inc->aof_losses;
    inc->aof_losses = files->aof_losses;
    if (!wanted || was_lost || !files->aof_whole || inc->value == 0 || inc->dir_changed) {
        inc->sync_goal = 0;
        if (inc->aof_proven)
            (void)incarnation_proofs_remove(inc);
        return;
    }
    if (!aof_directory_follow(inc, files) || inc->aof_proven)
        return;
    /* What was acknowledged under another appendfsync must reach the disk first. */
    if (inc->sync_goal == 0) {
        inc->sync_goal = files->log_end + 1;
    } else if (files->aof_synced + 1 >= inc->sync_goal) {
        aof_subject(subject, node_id);
        position_begin(inc, files->aof_position);
        inc->aof_proven = proof_write(inc, &inc->aof, subject);
    }
}

void incarnation_exit_prepare(struct incarnation *inc, const char *node_id, const char *replid,
                              const struct data_files *files)
{
    bool aof_is_provable =
        files->aof_whole && !inc->dir_changed && aof_directory_follow(inc, files);
    bool is_proven = inc->aof_proven && files->aof_losses == inc->aof_losses;
    if (inc->value == 0 || is_proven || !files->log_settled)
        return;
    if (aof_is_provable && files->aof_written >= files->log_end) {
        aof_subject(inc->exit_subject, node_id);
        position_begin(inc, files->aof_position);
        inc->exit_proof = &inc->aof;
    } else if (replid != NULL) {
        rdb_subject(inc->exit_subject, node_id, replid, files->log_end);
        inc->exit_proof = &inc->rdb;
    }
}

void incarnation_exit(struct incarnation *inc)
{
    if (inc->exit_proof != NULL)
        (void)proof_write(inc, inc->exit_proof, inc->exit_subject);
    inc->exit_proof = NULL;
    int *fds[] = {&inc->position_fd, &inc->former_position_fd, &inc->aof.dir_fd, &inc->rdb.dir_fd};
    for (size_t i = 0; i < count_of(fds); i++) {
        if (inc->position_path[0] != '\0' && *fds[i] >= 0)
            close(*fds[i]);
        *fds[i] = -1;
    }
}
