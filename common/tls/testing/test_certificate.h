/* Generates certificates for tests. */
#pragma once
#include <openssl/x509.h>

struct test_certificate {
    X509 *x509;
    EVP_PKEY *key;
};

/* Creates a certificate signed by issuer, or a self-signed CA if issuer is NULL. It is valid from
 * from_s to until_s, in seconds relative to now. */
struct test_certificate test_certificate_new(const char *name,
                                             const struct test_certificate *issuer, long from_s,
                                             long until_s);
void test_certificate_free(struct test_certificate *c);
/* Writes directory/name.crt and directory/name.key in PEM format. pass encrypts the key, and may be
 * NULL. */
void test_certificate_save(const struct test_certificate *c, const char *directory,
                           const char *name, const char *pass);
/* A certificate signed by issuer that may sign others. */
struct test_certificate test_ca_new(const char *name, const struct test_certificate *issuer);
/* Appends a CRL of issuer to the file at path, in PEM. It lists revoked, if that is not NULL, and
 * expires until_s seconds from now. */
void test_crl_append(const char *path, const struct test_certificate *issuer,
                     const struct test_certificate *revoked, long until_s);
