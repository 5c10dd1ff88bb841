/* The result of an admission check (admit_list.h). */
#pragma once
#include "permit.h"
#include "primary_redirect.h"
#include "redirect.h"

enum admit_decision : uint8_t {
    ADMIT_PASS,
    ADMIT_REFUSE,   /* with an error, which aborts a transaction */
    ADMIT_REDIRECT, /* with an error that is also EXEC's own reply */
    ADMIT_CLOSE,    /* the client's user has been deleted */
    ADMIT_HOLD,     /* backpressure: decide again in the next loop iteration */
    ADMIT_PAUSE,    /* decide again when the pause has ended, which may take seconds */
};

constexpr size_t ADMIT_TEXT_SIZE = 512;
static_assert(ADMIT_TEXT_SIZE >= PERMIT_TEXT_SIZE && ADMIT_TEXT_SIZE >= REDIRECT_TEXT_SIZE &&
              ADMIT_TEXT_SIZE >= PRIMARY_REDIRECT_SIZE);

struct admit_refusal {
    const char *text;     /* for ADMIT_REFUSE and ADMIT_REDIRECT; it may point to buffer */
    bool reveals_nothing; /* the reply gate must not hold the error */
    char buffer[ADMIT_TEXT_SIZE];
};

static inline enum admit_decision admit_refuse(struct admit_refusal *r, const char *text)
{
    r->text = text;
    return ADMIT_REFUSE;
}

#define ADMIT_TRY(check)                         \
    do {                                         \
        enum admit_decision decision_ = (check); \
        if (decision_ != ADMIT_PASS)             \
            return decision_;                    \
    } while (0)
