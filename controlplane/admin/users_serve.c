#include "users_serve.h"
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "config_file.h"
#include "file_replace.h"
#include "log.h"
#include "reserve.h"

static void set_user(struct admin_request *request)
{
    char err[USERS_ERROR_SIZE];
    if (!users_change(request->words[0], request->words + 1, request->word_count - 1,
                      config_channels_open(config_get()), err))
        snprintf(request->error, sizeof(request->error), "ERR %.500s", err);
}

static void delete_users(struct admin_request *request)
{
    request->text = must_printf(":%u\r\n", users_remove(request->words, request->word_count));
    request->text_len = strlen(request->text);
}

enum admin_outcome users_serve(struct admin_request *request)
{
    if (request->kind == ADMIN_USER_SET)
        set_user(request);
    else
        delete_users(request);
    return ADMIN_DONE;
}

void users_follow_config(const struct admin_request *request)
{
    for (uint32_t i = 0; i < request->word_count; i += 2) {
        if (slice_equal_word(request->words[i], "requirepass"))
            users_set_default_password(config_get()->requirepass);
    }
}

/* ---- aclfile ---- */

/* Resolves aclfile relative to dir, so that it also works before the node has changed to dir. */
static const char *file_path(const struct config *config, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s%s%s", config->aclfile[0] == '/' ? "" : config->dir,
             config->aclfile[0] == '/' ? "" : "/", config->aclfile);
    return path;
}

void users_save(struct admin_request *request, const struct config *config, const char *text)
{
    char path[PATH_MAX];
    size_t len = strlen(text);
    if (len > CONFIG_FILE_MAX) { /* ACL LOAD would reject it */
        snprintf(request->error, sizeof(request->error),
                 "ERR The ACL file would exceed the size limit of 32 MB. Delete users or shorten "
                 "their rules");
        return;
    }
    if (file_replace(file_path(config, path), text, len))
        return;
    log_warning("ACL SAVE: %s cannot be written: %s", config->aclfile, strerror(errno));
    snprintf(
        request->error, sizeof(request->error),
        "ERR There was an error trying to save the ACLs. Please check the server logs for more "
        "information");
}

void users_load(struct admin_request *request, const struct config *config,
                struct users_file *users)
{
    char err[USERS_ERROR_SIZE];
    if (!users_load_file(config, users, err))
        snprintf(request->error, sizeof(request->error), "ERR %.400s The users were not changed.",
                 err);
}

/* An operator who has listed users expects clients to log in. An empty file lists none yet. */
static bool leaves_default_open(const struct users_file *users, const struct config *config)
{
    for (uint32_t i = 0; i < users->count; i++)
        if (slice_equal(users->rows[i].name, slice_str(USERS_DEFAULT)))
            return false;
    return users->count > 0 && config->requirepass.len == 0;
}

static bool has_open_user(const struct users_file *users)
{
    for (uint32_t i = 0; i < users->count; i++)
        if (users->rows[i].rules->any_password)
            return true;
    return false;
}

/* Parses the text again, with a default user that accepts no login. That user keeps its
 * permissions, so that the client that has run ACL LOAD can still correct the file. It also keeps
 * nopass, and with that protected mode, if another user needs no password. */
static bool default_disable(struct slice text, const struct config *config,
                            struct users_file *users, char err[USERS_ERROR_SIZE])
{
    const char *line = has_open_user(users) ? "\nuser " USERS_DEFAULT " off nopass ~* &* +@all"
                                            : "\nuser " USERS_DEFAULT " off ~* &* +@all";
    char *whole = malloc(text.len + strlen(line) + 1);
    users_file_free(users);
    if (whole == nullptr) {
        snprintf(err, USERS_ERROR_SIZE, "Error loading ACLs: %s.", strerror(ENOMEM));
        return false;
    }
    memcpy(whole, text.data, text.len);
    memcpy(whole + text.len, line, strlen(line) + 1);
    bool read = users_file_read(slice_from(whole, text.len + strlen(line)), config->aclfile,
                                config_channels_open(config), users, err);
    free(whole);
    return read;
}

bool users_load_file(const struct config *config, struct users_file *users,
                     char err[USERS_ERROR_SIZE])
{
    char path[PATH_MAX];
    size_t len;
    char *text = config_file_read(file_path(config, path), &len);
    *users = (struct users_file){0};
    if (!text) {
        snprintf(err, USERS_ERROR_SIZE, "Error loading ACLs, opening file '%.256s': %s.",
                 config->aclfile, strerror(errno));
        return false;
    }
    bool read = users_file_read(slice_from(text, len), config->aclfile,
                                config_channels_open(config), users, err);
    if (read && leaves_default_open(users, config))
        read = default_disable(slice_from(text, len), config, users, err);
    free(text);
    return read;
}

void users_warn_open(const struct config *config)
{
    if (users_are_open(users_get()) && !config->protected_mode)
        log_warning("WARNING: any client can connect as the default user without a password: %s "
                    "allows it or is empty, and protected-mode is no",
                    config->aclfile);
}
