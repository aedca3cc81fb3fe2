//! A short seeded round of each fuzz target.

use outboard_sdk::Random;
use outboard_search::fuzz;

/// Inserts pieces into valid inputs, and cuts others out.
fn round(target: fn(&[u8]) -> bool, inputs: &[&str], pieces: &str) {
    let pieces: Vec<&str> = pieces.split(' ').chain([" ", "\0", "\n"]).collect();
    let mut random = Random::new(1);
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    let mut valid = 0;
    for _ in 0..4_000 {
        let mut input = inputs[below(inputs.len())].as_bytes().to_vec();
        for _ in 0..below(4) {
            let start = below(input.len() + 1);
            input.splice(start..input.len().min(start + below(3)), pieces[below(pieces.len())].bytes());
        }
        valid += u32::from(target(&input));
    }
    assert!((1_000..3_900).contains(&valid), "{valid} inputs were valid");
}

#[test]
fn no_query_makes_the_module_panic() {
    let inputs = [
        "(@g:{x|y\\ z|*1*} -@n:[(1 5]) | \"cats run\" ca*",
        "@t|u:(run $w) @n>=$n ismissing(@g)\nPARAMS\n4\nw\ncat\nn\n3",
        "(%cot% (%%$w%% | \"the run\") c1*)=>{$slop:2;$inorder:true}\nPARAMS\n2\nw\nrén\nSLOP\n1\nTIMEOUT\n9",
        "@t:(\"the cats 5%\" | the | cats | 5%) ~%%%é%%%\nINORDER\nLANGUAGE\nfrench",
        "*\nSORTBY\nt\nDESC\nLIMIT\n2\n3\nRETURN\n3\nn\nAS\nm\nFILTER\nn\n(1\n+inf",
        "(~cat=>{$weight:2} @p:[1 2 900 km])=>[KNN 3 @v $v EF_RUNTIME 9 AS d]\nPARAMS\n2\nv\naaa?bbb?\nWITHSCORES",
        "@v:[VECTOR_RANGE 0.5 $v]=>{$YIELD_DISTANCE_AS:d} -3.5e1\nPARAMS\n2\nv\naaa?bbb?\nSORTBY\nd\nWITHSORTKEYS",
    ];
    round(
        fuzz::query,
        &inputs,
        "( ) { } [ ] | - * @ : \" \\ $ é inf 1e999 @t: @g:{ the = => ~ ; ' % %% $slop: 18446744073709551615",
    );
}

#[test]
fn no_schema_makes_the_module_panic() {
    let inputs = [
        "ON HASH PREFIX 2 a b STOPWORDS 1 x SCHEMA a TEXT NOSTEM WEIGHT 1 SORTABLE UNF b AS c NUMERIC NOINDEX",
        "ON JSON LANGUAGE german SCORE 1.0 SCHEMA $.a[*] AS a TAG SEPARATOR | CASESENSITIVE INDEXEMPTY INDEXMISSING",
        "SCHEMA p GEO v VECTOR HNSW 10 TYPE FLOAT32 DIM 3 DISTANCE_METRIC IP M 4 EPSILON 0.1 INDEXMISSING",
    ];
    round(fuzz::schema, &inputs, "AS TAG SCHEMA 0 18446744073709551615 é $");
}

#[test]
fn no_hybrid_search_makes_the_module_panic() {
    let inputs = [
        "SEARCH cat|run YIELD_SCORE_AS a VSIM @v $v KNN 4 K 3 EF_RUNTIME 9 COMBINE RRF 2 CONSTANT 1 PARAMS 2 v aaa?bbb?",
        "SEARCH * VSIM @v $v RANGE 2 RADIUS 0.5 FILTER 3 @g:{x} POLICY ADHOC PARAMS 2 v aaa?bbb? LOAD * NOSORT",
        "SEARCH cat VSIM @v $v COMBINE LINEAR 6 ALPHA 1 BETA 2 WINDOW 5 PARAMS 2 v aaa?bbb? FILTER @__score>1",
        "SEARCH c1 VSIM @v $v LIMIT 1 2 PARAMS 2 v aaa?bbb? GROUPBY 1 @g REDUCE AVG 1 __score AS s",
    ];
    round(fuzz::hybrid, &inputs, "@ $ - 0 1 9 . inf nan 1e999 é FILTER YIELD_SCORE_AS 18446744073709551615");
}

#[test]
fn no_aggregation_makes_the_module_panic() {
    let inputs = [
        "cat ADDSCORES LOAD * APPLY substr(format('%s-%s',@t,@n%3),-9,4) AS s FILTER !(@n^2>9)||exists(@s) LIMIT 1 5",
        "cat APPLY split(@g) AS k GROUPBY 1 @k REDUCE QUANTILE 2 n 0.5 AS q REDUCE FIRST_VALUE 3 t BY n SORTBY 1 @q MAX 3",
        "cat LOAD 3 p AS q APPLY month(geodistance(@q,1,2)*1e5) AS m GROUPBY 0 REDUCE RANDOM_SAMPLE 2 m 3 WITHCURSOR",
    ];
    round(fuzz::aggregate, &inputs, "( ) , ' \\ @ @n - % / 0 9 inf 1e999 é NULL 18446744073709551615");
}
