/* A Valgrind tool that replaces the CPU's cycle counter (cpu_counter()) with a count of the
 * program's work, including its libraries: one unit for each instruction, and one for each 8 bytes
 * of a vector load or store. A program can thus measure itself without being recompiled, and its
 * time slices end at the same instruction in every run. callgrind could do neither, because it
 * reports only through files. */
#include "pub_tool_basics.h"
#include "pub_tool_libcbase.h"
#include "pub_tool_tooliface.h"

#define BYTES_PER_UNIT 8

static ULong work; /* Valgrind runs one thread at a time */

static IRExpr *work_address(void)
{
    return mkIRExpr_HWord((HWord)&work);
}

static void emit_read(IRSB *block, IRTemp to)
{
    addStmtToIRSB(block, IRStmt_WrTmp(to, IRExpr_Load(Iend_LE, Ity_I64, work_address())));
}

static void emit_add(IRSB *block, ULong units)
{
    if (units == 0)
        return;
    IRTemp before = newIRTemp(block->tyenv, Ity_I64), after = newIRTemp(block->tyenv, Ity_I64);
    IRExpr *sum = IRExpr_Binop(Iop_Add64, IRExpr_RdTmp(before), IRExpr_Const(IRConst_U64(units)));
    emit_read(block, before);
    addStmtToIRSB(block, IRStmt_WrTmp(after, sum));
    addStmtToIRSB(block, IRStmt_Store(Iend_LE, work_address(), IRExpr_RdTmp(after)));
}

static ULong units_of(const IRSB *block, const IRStmt *s)
{
    Int bytes = 0;
    if (s->tag == Ist_IMark)
        return 1;
    if (s->tag == Ist_Store)
        bytes = sizeofIRType(typeOfIRExpr(block->tyenv, s->Ist.Store.data));
    else if (s->tag == Ist_WrTmp && s->Ist.WrTmp.data->tag == Iex_Load)
        bytes = sizeofIRType(s->Ist.WrTmp.data->Iex.Load.ty);
    return bytes > BYTES_PER_UNIT ? bytes / BYTES_PER_UNIT : 0;
}

static Bool reads_cycle_counter(const IRStmt *s)
{
    return s->tag == Ist_Dirty &&
           VG_(strcmp)(s->Ist.Dirty.details->cee->name, "amd64g_dirtyhelper_RDTSC") == 0;
}

static IRSB *instrument(VgCallbackClosure *closure, IRSB *in, const VexGuestLayout *layout,
                        const VexGuestExtents *extents, const VexArchInfo *host, IRType guest_word,
                        IRType host_word)
{
    IRSB *out = deepCopyIRSBExceptStmts(in);
    ULong pending = 0;
    for (Int i = 0; i < in->stmts_used; i++) {
        IRStmt *s = in->stmts[i];
        pending += units_of(in, s);
        if (s->tag == Ist_Exit || reads_cycle_counter(s)) {
            emit_add(out, pending);
            pending = 0;
        }
        if (reads_cycle_counter(s))
            emit_read(out, s->Ist.Dirty.details->tmp);
        else
            addStmtToIRSB(out, s);
    }
    emit_add(out, pending);
    return out;
}

static void on_start(void)
{
}

static void on_end(Int status)
{
}

static void tool_register(void)
{
    VG_(details_name)("counter");
    VG_(details_description)("a cycle counter that counts work");
    VG_(details_copyright_author)("The slotwire authors");
    VG_(details_bug_reports_to)("the slotwire project");
    VG_(basic_tool_funcs)(on_start, instrument, on_end);
}

VG_DETERMINE_INTERFACE_VERSION(tool_register)
