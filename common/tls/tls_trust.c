#include "tls_trust.h"
#include <dirent.h>
#include <limits.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static bool string_add(EVP_MD_CTX *md, const char *text)
{
    return EVP_DigestUpdate(md, text, strlen(text) + 1) == 1;
}

/* A path that names no regular file counts as an empty file. */
static bool file_add(EVP_MD_CTX *md, const char *path)
{
    char chunk[4096];
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return string_add(md, "");
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    bool added = true;
    for (size_t len; added && (len = fread(chunk, 1, sizeof(chunk), file)) > 0;)
        added = EVP_DigestUpdate(md, chunk, len) == 1;
    added = added && !ferror(file) && string_add(md, "");
    fclose(file);
    return added;
}

/* OpenSSL reads only the names that "openssl rehash" creates, such as 5ed36f99.0 or 5ed36f99.r0. */
static int is_hashed(const struct dirent *entry)
{
    return strspn(entry->d_name, "0123456789abcdef") == 8 && entry->d_name[8] == '.';
}

/* Unlike alphasort(), this does not depend on the locale. */
static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static bool directory_add(EVP_MD_CTX *md, const char *directory)
{
    char path[PATH_MAX];
    struct dirent **entries = NULL;
    int count = directory[0] != '\0' ? scandir(directory, &entries, is_hashed, by_name) : 0;
    bool added = count >= 0;
    for (int i = 0; i < count; i++) {
        int len = snprintf(path, sizeof(path), "%s/%s", directory, entries[i]->d_name);
        added = added && len < PATH_MAX && string_add(md, entries[i]->d_name) && file_add(md, path);
        free(entries[i]);
    }
    free(entries);
    return added;
}

bool tls_trust_digest(const struct config *config, uint8_t digest[TICKET_TRUST_BYTES])
{
    uint8_t auth = (uint8_t)config->tls_auth_clients;
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool done = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1 &&
                EVP_DigestUpdate(md, &auth, 1) == 1 && string_add(md, config->tls_ticket_peers) &&
                file_add(md, config->tls_ca_cert_file) &&
                directory_add(md, config->tls_ca_cert_dir) &&
                EVP_DigestFinal_ex(md, digest, NULL) == 1;
    EVP_MD_CTX_free(md);
    return done;
}
