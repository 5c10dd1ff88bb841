#include "key_decoding.h"
#include <openssl/crypto.h>
#include <openssl/provider.h>

static thread_local OSSL_LIB_CTX *usual; /* NULL: decoding is not suspended */

void key_decoding_init(struct key_decoding *d)
{
    *d = (struct key_decoding){0};
    /* A context without any provider would load the default one. */
    if (OPENSSL_version_major() == 3 && OPENSSL_version_minor() == 0 &&
        (d->empty = OSSL_LIB_CTX_new()) != NULL)
        d->provider = OSSL_PROVIDER_load(d->empty, "null");
}

void key_decoding_fini(struct key_decoding *d)
{
    if (d->provider != NULL)
        OSSL_PROVIDER_unload(d->provider);
    if (d->empty != NULL)
        OSSL_LIB_CTX_free(d->empty);
}

void key_decoding_suspend(const struct key_decoding *d)
{
    if (d->provider != NULL && usual == NULL)
        usual = OSSL_LIB_CTX_set0_default(d->empty);
}

void key_decoding_resume(void)
{
    if (usual != NULL)
        OSSL_LIB_CTX_set0_default(usual);
    usual = NULL;
}
