#include "config_apply.h"
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>
#include "bind_list.h"
#include "check.h"
#include "cluster_secret.h"
#include "cluster_settings.h"
#include "cluster_shell.h"
#include "config_clamp.h"
#include "config_log.h"
#include "log.h"
#include "outdated_file.h"
#include "redis_directives.h"
#include "secret_store.h"
#include "tls_context.h"
#include "acceptor.h"
#include "work_dir.h"

#define NAME_SHOWN 128 /* bytes of a client's word in an error */

/* Where the lcores listen for the cluster's nodes until the end; 0: nowhere. */
static uint16_t bus_port;

static bool __attribute__((format(printf, 2, 3)))
refuse(char err[CONFIG_APPLY_ERROR_SIZE], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, CONFIG_APPLY_ERROR_SIZE, format, args);
    va_end(args);
    return false;
}

static bool refuse_set(char err[CONFIG_APPLY_ERROR_SIZE], struct slice name, const char *reason)
{
    return refuse(err, "ERR CONFIG SET failed (possibly related to argument '%.*s') - %s",
                  (int)(name.len < NAME_SHOWN ? name.len : NAME_SHOWN), (const char *)name.data,
                  reason);
}

/* dir as the kernel names it, so that CONFIG GET and REWRITE do not depend on where we stand. */
static bool dir_name(struct config *config)
{
    char path[PATH_MAX];
    char reason[CONFIG_ERROR_SIZE];
    if (!getcwd(path, sizeof(path)))
        return false;
    struct slice word = slice_str(path);
    return config_set(config, slice_str("dir"), &word, 1, true, reason);
}

void config_apply_dir_follow(void)
{
    char path[PATH_MAX];
    if (!getcwd(path, sizeof(path)) || strcmp(path, config_get()->dir) == 0)
        return;
    struct config *next = config_copy(config_get());
    if (dir_name(next))
        config_publish(next);
    else
        config_free(next);
}

static bool dir_enter(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char path[PATH_MAX], why[OUTDATED_FILE_ERROR_SIZE];
    bool entered = work_dir_enter(config->dir);
    int error = errno;
    path_absolute(path, sizeof(path), entered ? "." : config->dir);
    if (!outdated_path_check(path, why))
        return refuse(err, "dir: %s", why);
    return entered || refuse(err,
                             "can't change to dir '%.256s': %s; set dir to the directory with "
                             "the node's data, or create it for a new node",
                             config->dir, strerror(error));
}

/* A file can be made or written there; what: the error's beginning. An empty path is none. */
static bool file_fits(const char *what, const char *path, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char folder[PATH_MAX];
    const char *slash = strrchr(path, '/');
    size_t len = slash ? (size_t)(slash - path) + 1 : 0;
    struct stat file;
    if (path[0] == '\0' || len >= sizeof(folder))
        return true;
    bool is_folder = stat(path, &file) == 0 && S_ISDIR(file.st_mode);
    if (!is_folder && access(path, W_OK) == 0)
        return true;
    if (is_folder)
        errno = EISDIR;
    if (errno == ENOENT) {
        memcpy(folder, path, len);
        folder[len] = '\0';
        if (access(len > 0 ? folder : ".", W_OK | X_OK) == 0)
            return true;
    }
    return refuse(err, "%s '%.256s': %s", what, path, strerror(errno));
}

/* The append-only files' folder is there, or can be made. */
static bool aof_fits(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char inside[PATH_MAX];
    snprintf(inside, sizeof(inside), "%s/.", config->appenddirname);
    if (!config->appendonly || access(inside, W_OK | X_OK) == 0 ||
        (errno == ENOENT && access(".", W_OK | X_OK) == 0))
        return true;
    return refuse(err, "can't open appenddirname '%.128s': %s", config->appenddirname,
                  strerror(errno));
}

static bool cluster_fits(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char why[CLUSTER_SHELL_ERROR_SIZE];
    return !config->cluster_enabled || cluster_shell_test(config, why) || refuse(err, "%s", why);
}

static bool bind_fits(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    struct bind_list list;
    return !config->kernel_sockets ||
           bind_list_parse(config->bind, true, &list, err, CONFIG_APPLY_ERROR_SIZE);
}

static bool metrics_bind_fits(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    struct bind_list list;
    return bind_list_metrics(config->metrics_bind, &list, err, CONFIG_APPLY_ERROR_SIZE);
}

static bool tls_fits(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char why[CONFIG_ERROR_SIZE];
    struct tls_contexts tls;
    struct secret_list secrets;
    bool fits = tls_contexts_make(config, &tls, why) && cluster_secret_load(config, &secrets, why);
    OPENSSL_cleanse(&secrets, sizeof(secrets));
    tls_contexts_free(&tls);
    return fits || refuse(err, "%s", why);
}

bool config_apply_test(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    err[0] = '\0';
    if (!dir_enter(config, err))
        return false;
    struct config at_start = *config;
    char stored[] = CLUSTER_SECRET_STORED_FILE;
    if (secret_store_applies(config))
        at_start.cluster_secret_file = stored;
    return file_fits("can't open logfile", config->logfile, err) &&
           unix_listen_test(config->unixsocket, err, CONFIG_APPLY_ERROR_SIZE) &&
           file_fits("can't listen on unixsocket", config->unixsocket, err) &&
           bind_fits(config, err) && metrics_bind_fits(config, err) && aof_fits(config, err) &&
           cluster_fits(&at_start, err) && tls_fits(&at_start, err);
}

bool config_apply_test_pidfile(const struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    err[0] = '\0';
    return file_fits("can't write pidfile", config->pidfile, err);
}

/* Reads cluster-secret-file and publishes its secrets. Changes nothing if it fails. */
static bool secrets_apply(const struct config *config, char reason[CONFIG_ERROR_SIZE])
{
    struct secret_list list;
    if (!cluster_secret_load(config, &list, reason)) {
        OPENSSL_cleanse(&list, sizeof(list));
        return false;
    }
    unsigned count = list.count;
    cluster_secret_publish(&list);
    if (config->cluster_secret_file[0] != '\0')
        log_notice("Read %u line%s from cluster-secret-file. Bus links without a secret are %s",
                   count, count == 1 ? "" : "s",
                   cluster_secret_accepts(SECRET_NONE) ? "still accepted" : "rejected");
    return true;
}

bool config_apply_boot(struct config *config, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char reason[CONFIG_ERROR_SIZE];
    err[0] = '\0';
    if (!config_validate(config, reason))
        return refuse(err, "the configuration is not consistent: %s", reason);
    if (!dir_enter(config, err))
        return false;
    if (!dir_name(config))
        return refuse(err, "can't get the absolute path of dir '%.256s'", config->dir);
    if (!config_log_open(config))
        return refuse(err, "can't open logfile '%.256s': %s", config->logfile, strerror(errno));
    const struct slice stored = slice_str(CLUSTER_SECRET_STORED_FILE);
    if (secret_store_applies(config) &&
        !config_set(config, slice_str("cluster-secret-file"), &stored, 1, true, reason))
        return refuse(err, "%s", reason);
    struct tls_contexts tls;
    if (!secrets_apply(config, reason) || !tls_contexts_make(config, &tls, reason))
        return refuse(err, "%s", reason);
    tls_contexts_publish(&tls);
    struct cluster_config settings;
    bool clustered = config->cluster_enabled && cluster_settings_from(config, &settings, reason);
    bus_port = clustered ? settings.cport : 0;
    return true;
}

/* ---- CONFIG SET ---- */

struct config *config_apply_copy(void)
{
    struct config current = *config_get();
    current.users = (char[]){""};
    return config_copy(&current);
}

static bool same_name(struct slice a, struct slice b)
{
    int index = config_option_find(a);
    if (index >= 0)
        return config_option_find(b) == index;
    return a.len == b.len && strncasecmp((const char *)a.data, (const char *)b.data, a.len) == 0;
}

static bool set_name_is_given_before(const struct slice *words, uint32_t at)
{
    for (uint32_t i = 0; i < at; i += 2) {
        if (same_name(words[at], words[i]))
            return true;
    }
    return false;
}

static const char *set_refusal(const struct slice *words, uint32_t at, bool local)
{
    enum { PROTECTED_NO, PROTECTED_YES, PROTECTED_LOCAL };
    int index = config_option_find(words[at]);
    int flags = index >= 0 ? config_option_flags(index) : 0;
    int mode = config_get()->enable_protected_configs;
    if (flags & FIXED)
        return config_option_fixed(index);
    if ((flags & PROTECTED) && mode != PROTECTED_YES && !(mode == PROTECTED_LOCAL && local))
        return "can't set protected config";
    return set_name_is_given_before(words, at) ? "duplicate parameter" : NULL;
}

static bool is_secret(struct slice name)
{
    int index = config_option_find(name);
    return index >= 0 && config_option_flags(index) & SECRET;
}

/* Redis looks at all names first: an unknown one is told before any other mistake. A directive of
 * Redis that this node lacks is accepted, or refused with the reason, as in a file. More names than
 * there are directives hold a repeated one, so there is no need to look further. */
static bool set_check_names(const struct slice *words, uint32_t word_count, bool local, char *err)
{
    uint32_t enough = 2 * ((uint32_t)config_option_count() + redis_directive_count() + 1);
    if (word_count > enough)
        word_count = enough;
    char text[CONFIG_ERROR_SIZE];
    for (uint32_t i = 0; i < word_count; i += 2) {
        /* After a secret, an unknown name may be the rest of an unquoted password. */
        struct slice name = i > 0 && is_secret(words[i - 2]) ? slice_str("(redacted)") : words[i];
        if (config_option_find(words[i]) < 0 &&
            redis_directive_judge(words[i], &words[i + 1], 1, text) == REDIS_DIRECTIVE_NOT)
            return refuse(err, "ERR Unknown option or number of arguments for CONFIG SET - '%.*s'",
                          (int)(name.len < NAME_SHOWN ? name.len : NAME_SHOWN),
                          (const char *)name.data);
    }
    for (uint32_t i = 0; i < word_count; i += 2) {
        const char *reason = set_refusal(words, i, local);
        if (config_option_find(words[i]) < 0 &&
            redis_directive_judge(words[i], &words[i + 1], 1, text) == REDIS_DIRECTIVE_REFUSED)
            reason = text;
        if (reason)
            return refuse_set(err, words[i], reason);
    }
    return true;
}

static void set_log(const struct config *next, const struct config *before,
                    const struct slice *words, uint32_t word_count)
{
    if (strcmp(next->floating_ip, before->floating_ip) != 0)
        log_notice("Floating IPs of this node%s: %s",
                   next->floating_ip_follows_primary ? " while it is a primary" : "",
                   next->floating_ip[0] ? next->floating_ip : "none");
    for (uint32_t i = 0; i < word_count; i += 2) {
        if (config_option_find(words[i]) < 0)
            continue; /* of Redis, without effect here */
        char warning[CONFIG_ERROR_SIZE];
        (void)config_clamp(words[i], words[i + 1], warning);
        if (warning[0] != '\0')
            log_warning("%s", warning);
        log_verbose("CONFIG SET %s %s", LOG_BYTES(words[i]),
                    is_secret(words[i]) ? "(not logged)" : log_user_data(LOG_BYTES(words[i + 1])));
    }
}

/* Each directive is right by itself; are they all together? What the cluster's shell could not
 * follow is told now: it would keep all of its old settings without a word. */
static bool set_is_sound(const struct config *next, const char **culprit,
                         char reason[CONFIG_ERROR_SIZE])
{
    _Static_assert(CLUSTER_SETTINGS_ERROR_SIZE <= CONFIG_ERROR_SIZE,
                   "the reason buffer is too small");
    struct cluster_config settings;
    if (bus_port != 0 && (next->port == bus_port || next->tls_port == bus_port)) {
        snprintf(reason, CONFIG_ERROR_SIZE,
                 "Unable to listen on port %u: the cluster bus uses it until the next restart",
                 bus_port);
        *culprit = next->port == bus_port ? "port" : "tls-port";
        return false;
    }
    return config_validate(next, reason) &&
           (!next->cluster_enabled || cluster_settings_from(next, &settings, reason));
}

static bool name_begins(struct slice name, const char *prefix)
{
    size_t len = strlen(prefix);
    return name.len >= len && strncasecmp((const char *)name.data, prefix, len) == 0;
}

/* The first directive of TLS; word_count: there is none. */
static uint32_t set_find_tls(const struct slice *words, uint32_t word_count)
{
    uint32_t at = 0;
    while (at < word_count && !name_begins(words[at], "tls-") &&
           !name_begins(words[at], "site-tls"))
        at += 2;
    return at;
}

/* Files are read again whenever a directive is set, also to what it was: they were renewed. */
static bool set_tls(const struct config *next, struct slice name, struct tls_contexts *tls,
                    char *err)
{
    char why[CONFIG_ERROR_SIZE], reason[CONFIG_ERROR_SIZE + 64];
    if (tls_contexts_make(next, tls, why))
        return true;
    snprintf(reason, sizeof(reason), "Unable to update TLS configuration: %s", why);
    return refuse_set(err, name, reason);
}

static bool set_secrets(const struct config *next, const struct slice *words, uint32_t word_count,
                        char *err)
{
    char reason[CONFIG_ERROR_SIZE];
    for (uint32_t i = 0; i < word_count; i += 2)
        if (slice_equal_word(words[i], "cluster-secret-file"))
            return secrets_apply(next, reason) || refuse_set(err, words[i], reason);
    return true;
}

static bool set_dir(struct config *next, char *err)
{
    char path[PATH_MAX], why[OUTDATED_FILE_ERROR_SIZE];
    if (realpath(next->dir, path) && !outdated_path_check(path, why))
        return refuse_set(err, slice_str("dir"), why);
    if (!work_dir_enter(next->dir) || !secret_store_follow(config_get()))
        return refuse_set(err, slice_str("dir"), strerror(errno));
    return dir_name(next) ||
           refuse_set(err, slice_str("dir"), "can't get the absolute path of the directory");
}

/* Does what can fail outside of the configuration, either all of it or none. Relative paths start
 * at the new dir. The secrets come last, because they are published as soon as they are read. */
static bool set_take_effect(struct config *next, const struct config *before,
                            const struct slice *words, uint32_t word_count, char *err)
{
    struct tls_contexts tls = {0};
    uint32_t tls_at = set_find_tls(words, word_count);
    bool moves = strcmp(next->dir, before->dir) != 0;
    if ((moves && !set_dir(next, err)) ||
        (tls_at < word_count && !set_tls(next, words[tls_at], &tls, err)) ||
        !set_secrets(next, words, word_count, err)) {
        tls_contexts_free(&tls);
        if (moves && !work_dir_enter(before->dir))
            log_warning("Cannot change back to dir %s after the failed CONFIG SET: %s", before->dir,
                        strerror(errno));
        return false;
    }
    if (tls_at < word_count)
        tls_contexts_publish(&tls);
    config_log_follow(next);
    if (moves && before->appendonly && next->appendonly)
        log_warning(
            "The append-only file moves to %s only with BGREWRITEAOF or CONFIG REWRITE. Run one "
            "before you restart the node in that directory",
            next->dir);
    return true;
}

bool config_apply_set(const struct slice *words, uint32_t word_count, bool local,
                      const struct config_guard *guard, char err[CONFIG_APPLY_ERROR_SIZE])
{
    char reason[CONFIG_ERROR_SIZE];
    const struct config *before = config_get();
    err[0] = '\0';
    if (word_count == 0 || word_count % 2 != 0)
        return refuse(err, "ERR syntax error");
    if (!set_check_names(words, word_count, local, err))
        return false;
    struct config *next = config_apply_copy();
    for (uint32_t i = 0; i < word_count; i += 2) {
        const struct slice value =
            config_clamp(words[i], words[i + 1], (char[CONFIG_ERROR_SIZE]){0});
        if (config_option_find(words[i]) >= 0 &&
            !config_set(next, words[i], &value, 1, false, reason)) {
            config_free(next);
            return refuse_set(err, words[i], reason);
        }
    }
    const char *culprit = NULL;
    if (!set_is_sound(next, &culprit, reason) ||
        (guard && !guard->allows(guard->arg, next, &culprit, reason))) {
        config_free(next);
        return refuse_set(err, culprit ? slice_str(culprit) : words[0], reason);
    }
    if (!set_take_effect(next, before, words, word_count, err)) {
        config_free(next);
        return false;
    }
    set_log(next, before, words, word_count);
    config_publish(next);
    return true;
}
