#include "capabilities.h"
#include <fcntl.h>
#include <sys/capability.h>
#include <unistd.h>

constexpr cap_value_t MASK_BITS = 64;

uint64_t capabilities_effective(void)
{
    cap_t held = cap_get_proc();
    if (!held)
        return UINT64_MAX;
    uint64_t mask = 0;
    for (cap_value_t number = 0; number < MASK_BITS; number++) {
        cap_flag_value_t value;
        if (cap_get_flag(held, number, CAP_EFFECTIVE, &value) == 0 && value == CAP_SET)
            mask |= CAPABILITY(number);
    }
    cap_free(held);
    return mask;
}

bool capabilities_needless_for_writing(const char *directory)
{
    cap_t held = cap_get_proc();
    if (!held)
        return false;
    cap_t none = cap_dup(held);
    bool writable = cap_clear_flag(none, CAP_EFFECTIVE) == 0 && cap_set_proc(none) == 0 &&
                    faccessat(AT_FDCWD, directory, W_OK | X_OK, AT_EACCESS) == 0;
    (void)cap_set_proc(held);
    cap_free(none);
    cap_free(held);
    return writable;
}

/* The kernel removes an ambient capability together with the permitted one. */
bool capabilities_keep(uint64_t kept)
{
    cap_t sets = cap_get_proc();
    if (!sets)
        return false;
    for (cap_value_t number = 0; number < MASK_BITS; number++) {
        if (kept & CAPABILITY(number))
            continue;
        cap_set_flag(sets, CAP_EFFECTIVE, 1, &number, CAP_CLEAR);
        cap_set_flag(sets, CAP_PERMITTED, 1, &number, CAP_CLEAR);
        cap_set_flag(sets, CAP_INHERITABLE, 1, &number, CAP_CLEAR);
    }
    bool dropped = cap_set_proc(sets) == 0;
    cap_free(sets);
    return dropped;
}
