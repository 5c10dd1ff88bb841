#include "secret_store.h"
#include <errno.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "cluster_secret.h"
#include "config_file.h"
#include "file_replace.h"

/* A file that cannot be examined counts, so that the start fails instead of dropping the secret. */
bool secret_store_applies(const struct config *config)
{
    struct stat file;
    return config->cluster_enabled && config->cluster_secret_file[0] == '\0' &&
           (stat(CLUSTER_SECRET_STORED_FILE, &file) == 0 || errno != ENOENT);
}

/* Returns NULL if the text is one secret, and otherwise the fault. */
static const char *secret_fault(struct slice text)
{
    struct secret_list list;
    const char *fault = secret_list_parse(text, &list);
    if (fault == nullptr && (list.count != 1 || list.secrets[0].id == SECRET_NONE))
        fault = "it takes exactly one secret";
    OPENSSL_cleanse(&list, sizeof(list));
    return fault;
}

bool secret_store_check(struct admin_request *request, const struct config *config,
                        bool knows_others)
{
    const char *file = config->cluster_secret_file, *fault;
    if (knows_others)
        fault = "this node knows other nodes. Change the secret of a running cluster with "
                "cluster-secret-file";
    else if (file[0] != '\0' && strcmp(file, CLUSTER_SECRET_STORED_FILE) != 0)
        fault = "this node has a cluster-secret-file. Give all nodes that file";
    else
        fault = secret_fault(request->words[0]);
    if (fault != nullptr)
        snprintf(request->error, sizeof(request->error), "ERR Cannot set the cluster secret: %s",
                 fault);
    return fault == nullptr;
}

void secret_store_write(struct admin_request *request)
{
    const struct slice secret = request->words[0];
    if (!file_replace(CLUSTER_SECRET_STORED_FILE, (const char *)secret.data, secret.len))
        snprintf(request->error, sizeof(request->error),
                 "ERR Cannot write the file " CLUSTER_SECRET_STORED_FILE " in dir: %s",
                 strerror(errno));
}

bool secret_store_follow(const struct config *before)
{
    char path[PATH_MAX];
    size_t len;
    if (strcmp(before->cluster_secret_file, CLUSTER_SECRET_STORED_FILE) != 0 ||
        access(CLUSTER_SECRET_STORED_FILE, F_OK) == 0)
        return true;
    snprintf(path, sizeof(path), "%s/" CLUSTER_SECRET_STORED_FILE, before->dir);
    char *text = config_file_read(path, &len);
    if (text == nullptr)
        return errno == ENOENT;
    bool copied = file_replace(CLUSTER_SECRET_STORED_FILE, text, len);
    OPENSSL_cleanse(text, len);
    free(text);
    return copied;
}
