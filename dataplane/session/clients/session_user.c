#include "session.h"
#include "meter.h"
#include "tracking.h"
#include "users.h"

const struct users_row *session_user(const struct session *s)
{
    return users_row_of(users_get(), s->user, s->users_version);
}

struct slice session_user_name(const struct session *s)
{
    const struct users_row *row = session_user(s);
    return row ? row->name : slice_str(USERS_DEFAULT);
}

static void user_set(struct session *s, const struct users *users, const struct users_row *row)
{
    if (s->flags & SESSION_TRACKS && users_row_of(users, s->user, s->users_version) != row)
        tracking_user_changed(s);
    s->user = users_row_index(users, row);
    s->users_version = users->version | USERS_LIMITED;
    s->flags |= SESSION_AUTHENTICATED;
}

bool session_log_in(struct session *s, const struct users *users, const struct users_row *row,
                    size_t pending_bytes)
{
    if (!meter_log_in(s, row->rules->quota, pending_bytes))
        return false;
    user_set(s, users, row);
    return true;
}

void session_log_out(struct session *s)
{
    const struct users *users = users_get();
    meter_drop(s);
    user_set(s, users, &users->rows[0]);
    if (users->rows[0].rules->quota)
        s->flags |= SESSION_METERED;
    if (!users_are_open(users))
        s->flags &= ~(uint32_t)SESSION_AUTHENTICATED;
}

bool session_default_is_open(void)
{
    return users_are_open(users_get());
}
