;; The inner products of a 16-bit query with rows of 8-bit integers. The arithmetic is exact, so it gives the same
;; result on every CPU. bin/generate-kernel.js assembles this file, and kernel.ts describes the parameters.
(module
  (memory (export "memory") 0)

  (func (export "dot")
    (param $query i32) (param $length i32) (param $row i32) (param $stride i32) (param $count i32) (param $out i32)
    (local $queryAt i32) (local $rowAt i32) (local $rowEnd i32) (local $sums v128)

    (loop $rows
      (local.set $sums (v128.const i32x4 0 0 0 0))
      (local.set $queryAt (local.get $query))
      (local.set $rowAt (local.get $row))
      (local.set $rowEnd (i32.add (local.get $row) (local.get $length)))

      ;; Sixteen elements at a time.
      (loop $elements
        (local.set $sums
          (i32x4.add
            (local.get $sums)
            (i32x4.add
              (i32x4.dot_i16x8_s (v128.load (local.get $queryAt)) (v128.load8x8_s (local.get $rowAt)))
              (i32x4.dot_i16x8_s
                (v128.load offset=16 (local.get $queryAt))
                (v128.load8x8_s offset=8 (local.get $rowAt))))))
        (local.set $queryAt (i32.add (local.get $queryAt) (i32.const 32)))
        (local.set $rowAt (i32.add (local.get $rowAt) (i32.const 16)))
        (br_if $elements (i32.ne (local.get $rowAt) (local.get $rowEnd))))

      (i32.store
        (local.get $out)
        (i32.add
          (i32.add (i32x4.extract_lane 0 (local.get $sums)) (i32x4.extract_lane 1 (local.get $sums)))
          (i32.add (i32x4.extract_lane 2 (local.get $sums)) (i32x4.extract_lane 3 (local.get $sums)))))
      (local.set $out (i32.add (local.get $out) (i32.const 4)))
      (local.set $row (i32.add (local.get $row) (local.get $stride)))
      (br_if $rows (local.tee $count (i32.sub (local.get $count) (i32.const 1)))))))
