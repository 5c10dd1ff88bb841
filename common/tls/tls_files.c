#include "tls_files.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/decoder.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "check.h"
#include "log.h"
#include "rdb_crc.h"

static bool __attribute__((format(printf, 2, 3)))
refuse(char err[CONFIG_ERROR_SIZE], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, CONFIG_ERROR_SIZE, format, args);
    va_end(args);
    ERR_clear_error();
    return false;
}

/* Checks the type and permissions of path. Opening a FIFO or a device could block the caller. */
static bool path_check(const char *directive, const char *path, bool is_dir, char *err)
{
    struct stat file;
    if (stat(path, &file) != 0)
        return refuse(err, "%s '%.128s': %s", directive, path, strerror(errno));
    if (is_dir ? !S_ISDIR(file.st_mode) : !S_ISREG(file.st_mode))
        return refuse(err, "%s '%.128s' is not a %s", directive, path,
                      is_dir ? "directory" : "file");
    if (access(path, is_dir ? R_OK | X_OK : R_OK) != 0)
        return refuse(err, "%s '%.128s': %s", directive, path, strerror(errno));
    return true;
}

/* ---- certificate and key ---- */

struct pass_phrase {
    const char *text;
    bool wanted;
};

static int pass_phrase_give(char *buffer, int size, int writes, void *arg)
{
    struct pass_phrase *pass = arg;
    size_t len = strlen(pass->text);
    pass->wanted = true;
    if (len > (size_t)size)
        return -1;
    memcpy(buffer, pass->text, len);
    return (int)len;
}

static bool key_load(SSL_CTX *ctx, const struct tls_identity *identity,
                     const struct pass_phrase *pass, char *err)
{
    bool loaded = SSL_CTX_use_PrivateKey_file(ctx, identity->key_file, SSL_FILETYPE_PEM) == 1;
    if (loaded && SSL_CTX_check_private_key(ctx) == 1)
        return true;
    unsigned long why = ERR_peek_last_error();
    if (loaded ||
        (ERR_GET_LIB(why) == ERR_LIB_X509 && (ERR_GET_REASON(why) == X509_R_KEY_VALUES_MISMATCH ||
                                              ERR_GET_REASON(why) == X509_R_KEY_TYPE_MISMATCH)))
        return refuse(err, "%s '%.90s' does not match the certificate in %s",
                      identity->key_directive, identity->key_file, identity->cert_directive);
    if (pass->wanted)
        return refuse(err, "%s '%.90s' is encrypted, and %s %s", identity->key_directive,
                      identity->key_file, identity->pass_directive,
                      identity->pass[0] ? "does not decrypt it" : "is not set");
    return refuse(err, "%s '%.128s' contains no private key in PEM format", identity->key_directive,
                  identity->key_file);
}

static bool cert_load(SSL_CTX *ctx, const struct tls_identity *identity, char *err)
{
    ERR_clear_error();
    if (SSL_CTX_use_certificate_chain_file(ctx, identity->cert_file) == 1)
        return true;
    unsigned long why = ERR_peek_error();
    if (ERR_GET_LIB(why) == ERR_LIB_SSL)
        return refuse(err, "%s '%.128s': %s", identity->cert_directive, identity->cert_file,
                      ERR_reason_error_string(why));
    return refuse(err, "%s '%.128s' contains no certificate in PEM format",
                  identity->cert_directive, identity->cert_file);
}

bool tls_identity_load(SSL_CTX *ctx, const struct tls_identity *identity,
                       char err[CONFIG_ERROR_SIZE])
{
    if (!path_check(identity->cert_directive, identity->cert_file, false, err) ||
        !path_check(identity->key_directive, identity->key_file, false, err))
        return false;
    /* Without this callback OpenSSL would prompt on the terminal. */
    struct pass_phrase pass = {.text = identity->pass};
    SSL_CTX_set_default_passwd_cb(ctx, pass_phrase_give);
    SSL_CTX_set_default_passwd_cb_userdata(ctx, &pass);
    bool loaded = cert_load(ctx, identity, err) && key_load(ctx, identity, &pass, err);
    SSL_CTX_set_default_passwd_cb(ctx, NULL);
    SSL_CTX_set_default_passwd_cb_userdata(ctx, NULL);
    return loaded;
}

bool tls_identity_is_current(const SSL_CTX *ctx)
{
    const X509 *cert = SSL_CTX_get0_certificate(ctx);
    return X509_cmp_current_time(X509_get0_notAfter(cert)) >= 0 &&
           X509_cmp_current_time(X509_get0_notBefore(cert)) <= 0;
}

void tls_identity_warn(const SSL_CTX *ctx, const char *directive)
{
    const X509 *cert = SSL_CTX_get0_certificate(ctx);
    if (X509_cmp_current_time(X509_get0_notAfter(cert)) < 0)
        log_warning("The certificate of %s has expired: peers will reject it", directive);
    else if (X509_cmp_current_time(X509_get0_notBefore(cert)) > 0)
        log_warning("The certificate of %s is not valid yet: peers will reject it", directive);
}

/* ---- CAs and their revocation lists ---- */

/* OpenSSL demands a current CRL for every certificate of a chain. Here CRLs are optional, CA by CA,
 * and an outdated one still revokes what it lists without locking out every other peer. */
static int verify_with_optional_crls(int ok, X509_STORE_CTX *chain)
{
    if (ok)
        return ok;
    switch (X509_STORE_CTX_get_error(chain)) {
    case X509_V_ERR_UNABLE_TO_GET_CRL:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE:
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
        X509_STORE_CTX_set_error(chain, X509_V_OK);
        return 1;
    default:
        return 0;
    }
}

static void expired_crls_warn(X509_STORE *store)
{
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        const ASN1_TIME *next_update = crl ? X509_CRL_get0_nextUpdate(crl) : NULL;
        char issuer[128];
        if (next_update && X509_cmp_current_time(next_update) < 0 &&
            X509_NAME_oneline(X509_CRL_get_issuer(crl), issuer, sizeof(issuer)))
            log_warning("The CRL of %s in tls-ca-cert-file has expired. It still applies, but "
                        "may lack recent revocations: replace it",
                        issuer);
    }
}

X509_STORE *tls_ca_load(const struct config *config, char err[CONFIG_ERROR_SIZE])
{
    const char *file = config->tls_ca_cert_file, *dir = config->tls_ca_cert_dir;
    if (file[0] && !path_check("tls-ca-cert-file", file, false, err))
        return NULL;
    if (dir[0] && !path_check("tls-ca-cert-dir", dir, true, err))
        return NULL;
    X509_STORE *store = X509_STORE_new();
    if (store == NULL) {
        refuse(err, "OpenSSL cannot create a certificate store: out of memory");
        return NULL;
    }
    X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    X509_STORE_set_verify_cb(store, verify_with_optional_crls);
    if (file[0] && X509_STORE_load_file(store, file) != 1)
        refuse(err, "tls-ca-cert-file '%.128s' contains no certificate in PEM format", file);
    else if (dir[0] && X509_STORE_load_path(store, dir) != 1)
        refuse(err, "tls-ca-cert-dir '%.128s' was rejected by OpenSSL", dir);
    else {
        expired_crls_warn(store);
        return store;
    }
    X509_STORE_free(store);
    return NULL;
}

/* ---- DH parameters ---- */

bool tls_dh_params_load(SSL_CTX *ctx, const char *path, char err[CONFIG_ERROR_SIZE])
{
    if (path[0] == '\0')
        return true;
    if (!path_check("tls-dh-params-file", path, false, err))
        return false;
    EVP_PKEY *params = NULL;
    OSSL_DECODER_CTX *decoder = OSSL_DECODER_CTX_new_for_pkey(&params, "PEM", NULL, "DH",
                                                              EVP_PKEY_KEY_PARAMETERS, NULL, NULL);
    BIO *file = BIO_new_file(path, "r");
    static const unsigned char no_pass[1];
    if (decoder != NULL && file != NULL &&
        OSSL_DECODER_CTX_set_passphrase(decoder, no_pass, 0) == 1)
        (void)OSSL_DECODER_from_bio(decoder, file);
    BIO_free(file);
    OSSL_DECODER_CTX_free(decoder);
    if (params != NULL && SSL_CTX_set0_tmp_dh_pkey(ctx, params) == 1)
        return true;
    EVP_PKEY_free(params);
    return refuse(err, "tls-dh-params-file '%.128s' contains no usable DH parameters in PEM format",
                  path);
}

/* ---- detecting changes ---- */

/* A missing file counts as a state of its own. */
static uint64_t file_stamp(uint64_t stamp, int directory_fd, const char *path)
{
    struct stat file;
    if (fstatat(directory_fd, path, &file, 0) != 0)
        file = (struct stat){0};
    const int64_t facts[] = {(int64_t)file.st_ino, file.st_size,        file.st_mtim.tv_sec,
                             file.st_mtim.tv_nsec, file.st_ctim.tv_sec, file.st_ctim.tv_nsec};
    return rdb_crc(stamp, facts, sizeof(facts));
}

uint64_t tls_files_stamp(const struct config *config)
{
    const char *const paths[] = {config->tls_cert_file,        config->tls_key_file,
                                 config->tls_client_cert_file, config->tls_client_key_file,
                                 config->tls_ca_cert_file,     config->tls_dh_params_file};
    uint64_t stamp = 0;
    for (size_t i = 0; i < count_of(paths); i++)
        stamp = file_stamp(stamp, AT_FDCWD, paths[i]);
    DIR *directory = opendir(config->tls_ca_cert_dir);
    if (directory == NULL)
        return stamp;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        if (entry->d_name[0] != '.') /* a sum does not depend on the order of the entries */
            stamp += file_stamp(rdb_crc(0, entry->d_name, strlen(entry->d_name)), dirfd(directory),
                                entry->d_name);
    }
    closedir(directory);
    return stamp;
}
