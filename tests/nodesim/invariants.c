#include "invariants.h"
#include <fnmatch.h>
#include <string.h>
#include "history.h"

#define FINDING "inconsistent value"

#define PRELUDE                                                            \
    "local key = KEYS[1] "                                                 \
    "local function ask(name, ...) return redis.call(name, key, ...) end " \
    "local function same(what, got, wanted) if got ~= wanted then "        \
    "  error(('" FINDING " %s %s is %.60s, not %.60s') "                   \
    "    :format(key, what, tostring(got), tostring(wanted))) end end "    \
    "local function expect(wanted, name, ...) same(name, ask(name, ...), wanted) end "

static const char value_script[] = PRELUDE
    "local function each(count, check) "
    "  for i = count, 1, -1 - math.floor(count / 16) do check(i) end end "
    "local function scanned(name, width) local seen, count, cursor = {}, 0, '0' "
    "  repeat local part = ask(name, cursor, 'COUNT', 7) cursor = part[1] "
    "    for i = 1, #part[2], width do local e = part[2][i] "
    "      count, seen[e] = count + (seen[e] and 0 or 1), true end "
    "  until cursor == '0' return count end "
    "local function map(list) local t = {} "
    "  for i = 1, #list, 2 do t[list[i]] = list[i + 1] end return t end "
    "local kind = ask('TYPE').ok "
    "if kind == 'zset' then "
    "  local all, back = ask('ZRANGE', 0, -1, 'WITHSCORES'), ask('ZREVRANGE', 0, -1) "
    "  local n = #all / 2 same('emptiness', n > 0, true) "
    "  expect(n, 'ZCARD') same('ZSCAN', scanned('ZSCAN', 2), n) "
    "  for i = 1, n do same('ZREVRANGE', back[n + 1 - i], all[2 * i - 1]) "
    "    local a, b = tonumber(all[2 * i]), tonumber(all[2 * i + 2]) "
    "    same('order', i == n or a < b or a == b and all[2 * i - 1] < all[2 * i + 1], true) end "
    "  each(n, function(i) local e, score = all[2 * i - 1], all[2 * i] "
    "    expect(i - 1, 'ZRANK', e) expect(score, 'ZSCORE', e) "
    "    same('ZRANGE', ask('ZRANGE', i - 1, i - 1)[1], e) "
    "    if tonumber(score) ~= tonumber(all[2 * i + 2]) then "
    "      expect(i, 'ZCOUNT', '-inf', score) expect(n - i, 'ZCOUNT', '(' .. score, 'inf') end "
    "  end) "
    "elseif kind == 'set' then local all = ask('SMEMBERS') same('emptiness', #all > 0, true) "
    "  expect(#all, 'SCARD') same('SSCAN', scanned('SSCAN', 1), #all) "
    "  each(#all, function(i) expect(1, 'SISMEMBER', all[i]) end) "
    "elseif kind == 'hash' then local all = ask('HGETALL') local n = #all / 2 "
    "  if ARGV[1] then same('HLEN', ask('HLEN') >= n, true) "
    "  else expect(n, 'HLEN') same('emptiness', n > 0, true) end "
    "  same('HSCAN', scanned('HSCAN', 2), n) "
    "  each(n, function(i) expect(all[2 * i], 'HGET', all[2 * i - 1]) end) "
    "elseif kind == 'list' then local all = ask('LRANGE', 0, -1) "
    "  same('emptiness', #all > 0, true) expect(#all, 'LLEN') "
    "  each(#all, function(i) expect(all[i], 'LINDEX', i % 2 == 0 and i - 1 or i - 1 - #all) end) "
    "elseif kind == 'string' then local all = ask('GET') expect(#all, 'STRLEN') "
    "  each(#all, function(i) expect(all:sub(i, i + 999), 'GETRANGE', i - 1, i + 998) end) "
    "elseif kind == 'stream' then "
    "  local all, back = ask('XRANGE', '-', '+'), ask('XREVRANGE', '+', '-') "
    "  expect(#all, 'XLEN') same('XREVRANGE', #back, #all) "
    "  each(#all, function(i) local id, entry = all[i][1], cmsgpack.pack(all[i]) "
    "    same('XREVRANGE', cmsgpack.pack(back[#all + 1 - i]), entry) "
    "    same('XRANGE', cmsgpack.pack(ask('XRANGE', id, id)[1]), entry) end) "
    "  for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do group = map(group) "
    "    local pending, owned = ask('XPENDING', group.name, '-', '+', 9999), {} "
    "    same('pending entries', group.pending, #pending) "
    "    for _, p in ipairs(pending) do "
    "      if p[3] >= 0 then owned[p[2]] = (owned[p[2]] or 0) + 1 end end "
    "    for _, c in ipairs(redis.call('XINFO', 'CONSUMERS', key, group.name)) do c = map(c) "
    "      same('entries of a consumer', c.pending, owned[c.name] or 0) end end "
    "end ";

static const char write_script[] = PRELUDE
    "local name, last = ARGV[1], ARGV[#ARGV] "
    "local counter = ({set = 'SCARD', zset = 'ZCARD', hash = 'HLEN', list = 'LLEN', "
    "  stream = 'XLEN', string = 'STRLEN'})[ask('TYPE').ok] "
    "local expiry, count = ask('PEXPIRETIME'), counter and ask(counter) "
    "local old = counter == 'STRLEN' and ask('GET') or '' "
    "local reply = redis.pcall(unpack(ARGV)) "
    "if type(reply) == 'table' and reply.err then return end "
    "if ask('EXISTS') == 1 then expect(math.max(expiry, -1), 'PEXPIRETIME') end "
    "local sign = ({sadd = 1, hset = 1, hsetnx = 1, srem = -1, hdel = -1, zrem = -1, lrem = -1, "
    "  xdel = -1, xtrim = -1})[name] or name:find('^zremrange') and -1 "
    "if sign and count then expect(count + sign * reply, counter) end "
    "if name == 'append' then expect(old .. last, 'GET') "
    "elseif name == 'setrange' and #last > 0 then local at = tonumber(ARGV[3]) "
    "  expect(old:sub(1, at) .. ('\\0'):rep(at - #old) .. last .. old:sub(at + #last + 1), 'GET') "
    "elseif name == 'setbit' then expect(tonumber(last), 'GETBIT', ARGV[3]) "
    "elseif name == 'sadd' or name == 'srem' then expect((1 + sign) / 2, 'SISMEMBER', last) "
    "elseif name == 'hset' then expect(last, 'HGET', ARGV[#ARGV - 1]) "
    "  same('field TTL', ask('HPEXPIRETIME', 'FIELDS', 1, ARGV[#ARGV - 1])[1], -1) "
    "elseif name == 'lset' then expect(last, 'LINDEX', ARGV[3]) "
    "elseif name == 'zincrby' then same(name, tonumber(ask('ZSCORE', last)), tonumber(reply)) "
    "elseif name == 'bf.add' then expect(1, 'BF.EXISTS', last) "
    "elseif name == 'pfadd' then same(name, redis.call(unpack(ARGV)), 0) end ";

static void call_begin(struct request *r, const char *command, const char *script, const char *key)
{
    request_add(r, command);
    request_add(r, script);
    request_add(r, "1");
    request_add(r, key);
}

void invariants_value_add(struct request *r, const char *key, bool fields_expire)
{
    call_begin(r, "EVAL_RO", value_script, key);
    if (fields_expire)
        request_add(r, "fields expire");
}

void invariants_write_begin(struct request *r, const struct command *cmd, const char *key)
{
    bool sets_ttl =
        strcmp(cmd->group, "generic") == 0 ||
        fnmatch("@(set|?(p)setex|getset|getex|increx|restore*)", cmd->name, FNM_EXTMATCH) == 0;
    if (cmd->flags & CMD_ONE_KEY && !sets_ttl)
        call_begin(r, "EVAL", write_script, key);
}

void invariants_reply_check(const char *node_name, const redisReply *reply)
{
    for (size_t i = 0; reply != NULL && i < reply->elements; i++)
        invariants_reply_check(node_name, reply->element[i]);
    if (!reply_is_error(reply, "") || !reply_contains(reply, FINDING))
        return;
    const char *key = strstr(reply->str, FINDING) + sizeof(FINDING);
    failure_subject(strndup(key, strcspn(key, ":") + 1));
    fail(FINDING, "%s: %s", node_name, key);
}
