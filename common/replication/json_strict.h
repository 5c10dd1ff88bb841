/* The rules for an AOF of Redis that slotwire 0.3.0 or earlier has continued (json_rules.h). Those
 * versions skipped commands with trailing text or surplus paths. The pseudo-version applies only
 * while such an AOF loads, and is never stored. */
#pragma once

#define JSON_VERSION_STRICT 1
#define JSON_STRICT_ARGUMENTS (1u << 15) /* in a mask of enum json_quirk */
