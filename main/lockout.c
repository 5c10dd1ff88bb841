#include "lockout.h"
#include "config_kernel.h"
#include "config_lease.h"
#include "users_serve.h"

const char lockout_warning[] =
    "WARNING: protected mode will reject clients and replicas on other hosts with -DENIED, "
    "because the default user has no password. Set a password (requirepass, or the ACL rule for "
    "'default' if there is one), or set protected-mode no on a trusted network";

static bool protects_networked_node(const struct config *config)
{
    bool is_routed = config->gateway[0] != '\0' || config->gateway6[0] != '\0' ||
                     config->routes[0] != '\0' || config_uses_dhcp(config) || config->ip6_accept_ra;
    return config->protected_mode && !config->kernel_sockets &&
           (is_routed || !config_uses_tap(config));
}

/* As in users_file_apply(), requirepass applies only if the default user is not defined. */
static bool default_lacks_password(const struct users_file *users, struct slice requirepass)
{
    for (uint32_t i = 0; i < users->count; i++) {
        if (slice_equal(users->rows[i].name, slice_str(USERS_DEFAULT)))
            return users->rows[i].rules->any_password;
    }
    return requirepass.len == 0;
}

bool lockout_at_startup(const struct config *config)
{
    char err[USERS_ERROR_SIZE];
    struct users_file users = {0};
    if (!protects_networked_node(config))
        return false;
    /* machine_check() reports invalid users. */
    bool valid =
        config->aclfile[0] != '\0'
            ? users_load_file(config, &users, err)
            : users_file_read_words(config->users, config_channels_open(config), &users, err);
    bool locked_out = valid && default_lacks_password(&users, config->requirepass);
    users_file_free(&users);
    return locked_out;
}

bool lockout_is_active(void)
{
    return protects_networked_node(config_get()) && users_get()->rows[0].rules->any_password;
}
