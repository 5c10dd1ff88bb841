#include "test_certificate.h"
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include "check.h"

static void extension_add(X509 *x509, const X509 *issuer, int id, const char *value)
{
    X509V3_CTX ctx;
    X509V3_set_ctx(&ctx, (X509 *)(uintptr_t)issuer, x509, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &ctx, id, value);
    CHECK(extension && X509_add_ext(x509, extension, -1));
    X509_EXTENSION_free(extension);
}

static struct test_certificate certificate_new(const char *name,
                                               const struct test_certificate *issuer, bool signs,
                                               long from_s, long until_s)
{
    static long serial;
    struct test_certificate c = {.x509 = X509_new(), .key = EVP_EC_gen("P-256")};
    CHECK(c.x509 && c.key);
    X509_set_version(c.x509, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(c.x509), ++serial);
    X509_gmtime_adj(X509_getm_notBefore(c.x509), from_s);
    X509_gmtime_adj(X509_getm_notAfter(c.x509), until_s);
    X509_set_pubkey(c.x509, c.key);
    X509_NAME *subject = X509_get_subject_name(c.x509);
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const uint8_t *)name, -1, -1, 0);
    X509_set_issuer_name(c.x509, issuer ? X509_get_subject_name(issuer->x509) : subject);
    extension_add(c.x509, issuer ? issuer->x509 : c.x509, NID_basic_constraints,
                  signs ? "critical,CA:TRUE" : "critical,CA:FALSE");
    CHECK(X509_sign(c.x509, issuer ? issuer->key : c.key, EVP_sha256()));
    return c;
}

struct test_certificate test_certificate_new(const char *name,
                                             const struct test_certificate *issuer, long from_s,
                                             long until_s)
{
    return certificate_new(name, issuer, issuer == NULL, from_s, until_s);
}

struct test_certificate test_ca_new(const char *name, const struct test_certificate *issuer)
{
    return certificate_new(name, issuer, true, -60, 86400);
}

void test_crl_append(const char *path, const struct test_certificate *issuer,
                     const struct test_certificate *revoked, long until_s)
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_TIME *issued = X509_gmtime_adj(NULL, -3600), *expires = X509_gmtime_adj(NULL, until_s);
    CHECK(crl && X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->x509)) &&
          X509_CRL_set1_lastUpdate(crl, issued) && X509_CRL_set1_nextUpdate(crl, expires));
    if (revoked) {
        X509_REVOKED *entry = X509_REVOKED_new();
        CHECK(entry && X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked->x509)) &&
              X509_REVOKED_set_revocationDate(entry, issued) && X509_CRL_add0_revoked(crl, entry));
    }
    FILE *file = fopen(path, "a");
    CHECK(file && X509_CRL_sign(crl, issuer->key, EVP_sha256()) && PEM_write_X509_CRL(file, crl) &&
          fclose(file) == 0);
    ASN1_TIME_free(issued);
    ASN1_TIME_free(expires);
    X509_CRL_free(crl);
}

void test_certificate_free(struct test_certificate *c)
{
    X509_free(c->x509);
    EVP_PKEY_free(c->key);
}

static FILE *file_open(const char *directory, const char *name, const char *kind)
{
    char path[4096];
    snprintf(path, sizeof(path), "%s/%s.%s", directory, name, kind);
    FILE *file = fopen(path, "w");
    CHECK(file);
    return file;
}

void test_certificate_save(const struct test_certificate *c, const char *directory,
                           const char *name, const char *pass)
{
    FILE *file = file_open(directory, name, "crt");
    CHECK(PEM_write_X509(file, c->x509) && fclose(file) == 0);
    file = file_open(directory, name, "key");
    CHECK(PEM_write_PrivateKey(file, c->key, pass ? EVP_aes_128_cbc() : NULL,
                               (const unsigned char *)pass, pass ? (int)strlen(pass) : 0, NULL,
                               NULL) &&
          fclose(file) == 0);
}
