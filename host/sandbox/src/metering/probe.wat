;; Instructions of every kind that an engine may use. `probe.wasm` is this module in binary form.
(module
  (type $nothing (func))
  (memory 1)
  (table 100 funcref)
  (global $global (mut i32) (i32.const 0))
  (data (i32.const 0) "active")
  (data $text "passive, and longer than a few machine words, so that it is copied in a call")
  (elem (i32.const 0) $empty)
  (elem $functions func $empty $empty $empty)
  (func $empty)

  (func (export "branches") (param $count i32)
    (loop $again
      nop
      (block $outer (block $inner (br_table $inner $outer (local.get $count))) (br $outer))
      (if (i32.eqz (local.get $count)) (then unreachable) (else nop))
      (br_if $again (local.tee $count (i32.sub (local.get $count) (i32.const 1)))))
    return)

  (func (export "calls") (param i32)
    (call $empty)
    (call_indirect (type $nothing) (i32.const 0)))

  (func (export "variables") (param $count i32)
    (local.set $count (global.get $global))
    (global.set $global (select (i32.const 1) (i32.const 2) (local.get $count))))

  (func (export "integers") (param i32)
    i32.const 7 i32.clz i32.ctz i32.popcnt i32.extend8_s i32.const 3 i32.add i32.const 3 i32.sub i32.const 3 i32.mul
    i32.const 3 i32.div_s i32.const 3 i32.div_u i32.const 3 i32.rem_s i32.const 3 i32.rem_u i32.const 3 i32.and
    i32.const 3 i32.or i32.const 3 i32.xor i32.const 3 i32.shl i32.const 3 i32.shr_s i32.const 3 i32.shr_u
    i32.const 3 i32.rotl i32.const 3 i32.eq i32.const 3 i32.lt_s i32.const 3 i32.ge_u drop
    i64.const 7 i64.clz i64.ctz i64.popcnt i64.extend8_s i64.const 3 i64.add i64.const 3 i64.sub i64.const 3 i64.mul
    i64.const 3 i64.div_s i64.const 3 i64.div_u i64.const 3 i64.rem_s i64.const 3 i64.rem_u i64.const 3 i64.and
    i64.const 3 i64.or i64.const 3 i64.xor i64.const 3 i64.shl i64.const 3 i64.shr_s i64.const 3 i64.shr_u
    i64.const 3 i64.rotl i64.const 3 i64.eq i64.extend_i32_u i64.const 3 i64.lt_s i64.extend_i32_u
    i64.const 3 i64.ge_u i64.extend_i32_u drop)

  (func (export "floats") (param i32)
    f32.const 7 f32.abs f32.sqrt f32.neg f32.ceil f32.floor f32.trunc f32.nearest f32.const 3 f32.add
    f32.const 3 f32.sub f32.const 3 f32.mul f32.const 3 f32.div f32.const 3 f32.min f32.const 3 f32.max
    f32.const 3 f32.copysign f32.const 3 f32.eq f32.convert_i32_s f32.const 3 f32.lt f32.convert_i32_s drop
    f64.const 7 f64.abs f64.sqrt f64.neg f64.ceil f64.floor f64.trunc f64.nearest f64.const 3 f64.add
    f64.const 3 f64.sub f64.const 3 f64.mul f64.const 3 f64.div f64.const 3 f64.min f64.const 3 f64.max
    f64.const 3 f64.copysign f64.const 3 f64.eq f64.convert_i32_u f64.const 3 f64.lt f64.convert_i32_u drop
    f32.const 1 f64.promote_f32 i64.trunc_f64_s f64.reinterpret_i64 f32.demote_f64 i32.trunc_sat_f32_u drop)

  (func (export "vectors") (param $count i32)
    (v128.store (i32.const 0) (i32x4.mul (v128.load (i32.const 0)) (i8x16.splat (local.get $count))))
    (drop (i8x16.bitmask (f64x2.sqrt (v128.const i64x2 1 2)))))

  (func (export "memory") (param $count i32)
    (i32.store (local.get $count) (i32.load8_u (i32.const 0)))
    (i32.store8 (local.get $count) (i32.load (i32.const 0)))
    (i64.store (local.get $count) (i64.load (i32.const 0)))
    (f64.store (local.get $count) (f64.load (memory.size)))
    (drop (memory.grow (local.get $count))))

  (func (export "bulk memory") (param $count i32)
    (memory.fill (i32.const 0) (i32.const 1) (i32.mul (local.get $count) (i32.const 1000)))
    (memory.copy (i32.const 9) (i32.const 0) (i32.mul (local.get $count) (i32.const 100)))
    (memory.init $text (i32.const 0) (i32.const 0) (local.get $count))
    ;; Short constant lengths are compiled differently.
    (memory.fill (i32.const 0) (i32.const 1) (i32.const 16))
    (memory.copy (i32.const 9) (i32.const 0) (i32.const 24)))

  (func (export "tables") (param $count i32)
    (table.fill (i32.const 1) (ref.func $empty) (local.get $count))
    (table.copy (i32.const 2) (i32.const 1) (local.get $count))
    (table.init $functions (i32.const 1) (i32.const 0) (i32.const 3))
    (table.set (i32.const 1) (table.get (i32.const 0)))
    (drop (table.grow (ref.null func) (local.get $count)))))
