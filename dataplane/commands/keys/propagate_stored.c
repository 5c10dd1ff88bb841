#include "propagate_stored.h"
#include "aggregate.h"
#include "propagate.h"
#include "repl_value.h"

bool number_is_portable(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] <= ' ' || (text.data[i] | 0x20) == 'x')
            return false;
    return text.len > 0 && text.data[text.len - 1] != '(';
}

bool result_fits_replicas(const struct call *c, uint64_t bytes)
{
    constexpr unsigned results_per_limit = 8; /* by default, that is below the soft limit too */
    uint64_t limit = c->worker->config->client_output_limit[CLIENT_REPLICA].hard_bytes;
    return limit == 0 || bytes <= limit / results_per_limit;
}

void propagate_stored(struct call *c, const struct key *key)
{
    if (!call_has_changed(c))
        return;
    call_says(c, SAY_DEL(c->worker->config->lazyfree_lazy_server_del), key->name);
    const struct entry *e = ks_find(c->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e)
        return;
    struct rdb_value value = rdb_value_of(e);
    repl_value(c->worker, key->name, &value, call_pacer(c));
}
