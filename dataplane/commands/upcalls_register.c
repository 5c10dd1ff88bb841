#include "upcalls_register.h"
#include "follower.h"
#include "import.h"
#include "replayer.h"
#include "replica_link.h"
#include "script_libraries.h"
#include "script_log.h"

static void promoted(struct worker *w)
{
    follower_abort_moves(w);
    imports_adopt(w);
}

void upcalls_register(void (*session_wake)(struct session *s),
                      void (*follow_view)(struct worker *w))
{
    upcalls = (struct upcalls){
        .session_wake = session_wake,
        .replica_session_ended = replica_link_session_ended,
        .promoted = promoted,
        .follow_view = follow_view,
        .functions_inspect = script_libraries_inspect,
        .import = &import_session_hooks,
        .replayer = &replayer_ops,
        .scripts = &script_log_hooks,
    };
}
