# Cost of the slot ownership lookup that an lcore does for each command: nanoseconds and atomic instructions

"$build_dir/bench/view-bench" > "$work/view"
atomics=$(objdump -d --no-show-raw-insn "$build_dir/bench/view-bench" | awk '/<slot_is_ours[^>]*>:/ {on = 1} on && /ret/ {exit} on' | grep -cE 'lock |xchg|mfence' || true)
awk -v n="$name" '{print n, $2 "_" $4, $3, $4}' "$work/view"
figure atomic_instructions "$atomics" instructions
